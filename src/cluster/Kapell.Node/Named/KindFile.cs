using System.Net;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cluster;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.Node.Named;

/// <summary>Translates kind's configuration file into flags of <c>kapell up</c>.</summary>
internal sealed class KindFile
{
    private static readonly SettingsShape Shape = SettingsShape.Of("""
        apiVersion: string
        kind: string
        name: scalar
        featureGates: {'*': bool}
        runtimeConfig: {'*': scalar}
        networking: {ipFamily: '|ipv4|ipv6|dual', apiServerAddress: string, apiServerPort: int, podSubnet: string, serviceSubnet: string,
          disableDefaultCNI: bool, kubeProxyMode: '|iptables|nftables|ipvs|none', dnsSearch: any}
        kubeadmConfigPatches: [string]
        kubeadmConfigPatchesJSON6902: any
        containerdConfigPatches: any
        containerdConfigPatchesJSON6902: any
        nodes:
        - role: '|control-plane|worker'
          image: string
          labels: {'*': scalar}
          extraMounts: [{hostPath: string, containerPath: string, readOnly: bool, selinuxRelabel: bool, propagation: string}]
          extraPortMappings: [{containerPort: int, hostPort: int, listenAddress: string, protocol: string}]
          kubeadmConfigPatches: [string]
          kubeadmConfigPatchesJSON6902: any
        """);

    private const string Role = "node-role.kubernetes.io/control-plane";
    private readonly SettingsDocument _document;
    private readonly string _workingFolder;
    private readonly KindFlags _flags = new();
    private readonly string _families;

    /// <param name="workingFolder">The folder that relative paths start from. As in kind, it is not the file's.</param>
    /// <exception cref="FormatException">The file is invalid.</exception>
    public KindFile(SettingsDocument document, string workingFolder)
    {
        (_document, _workingFolder) = (document, workingFolder);
        JsonObject root = document.OfKind("Cluster", "kind.x-k8s.io/v1alpha4").Read(Shape);
        Name = root["name"]?.ToString() is { Length: > 0 } name ? name : "kind";
        _families = root["networking"].Text("podSubnet").Length > 0 ? "" : root["networking"].Text("ipFamily");
        ReadNodes([.. root.Items("nodes").OfType<JsonObject>()]);
        ReadNetworking(root["networking"] as JsonObject ?? []);
        ReadPatches(root, node: null);
        Refuse(root, "containerdConfigPatches", "use --registry, --registry-mirror or --containerd-setting");
        Refuse(root, "containerdConfigPatchesJSON6902", "use --containerd-setting");
        _flags.Add("runtime-config", string.Join(',', KindFlags.Pairs(root["runtimeConfig"])));
        if (string.Join(',', KindFlags.Pairs(root["featureGates"])) is { Length: > 0 } gates)
        {
            foreach (string part in (string[])["apiserver", "controller-manager", "scheduler", "kubelet", "proxy"])
            {
                _flags.Add(part + "-arg", "feature-gates=" + gates);
            }
        }
    }

    public string Name { get; }

    /// <summary>The fields that have no counterpart, each with its line and the reason.</summary>
    public List<string> Unsupported { get; } = [];

    public static bool Matches(SettingsDocument document) => document.Kind == "Cluster";

    /// <summary>True for a cluster from such a file, also at later starts: its server has the role with kind's empty value.</summary>
    public static bool IsSourceOf(ClusterOptions options) => options.NodeLabels.Contains(Role + "=");

    public IEnumerable<string> FlagsFor(NamedCluster cluster) => _families switch
    {
        "ipv6" => _flags.All.Append("--cluster-cidr=" + cluster.PodRanges("::")),
        "dual" => _flags.All.Append("--cluster-cidr=" + cluster.PodRanges("0.0.0.0,::")),
        _ => _flags.All,
    };

    private void ReadNodes(JsonObject[] nodes)
    {
        JsonObject[] workers = [.. nodes.Where(static n => n.Text("role") == "worker")], servers = [.. nodes.Except(workers)];
        if (nodes.Length > 0 && servers.Length == 0)
        {
            throw _document.Wrong("nodes", "one node must have the role control-plane");
        }

        _flags.Workers = workers.Length;
        _flags.Add("node-label", Role + "=");
        _flags.ServerTaints = workers.Length > 0 ? [Role + ":NoSchedule"] : [];
        foreach (JsonObject further in servers.Skip(1))
        {
            Refuse(further, "a named cluster has one control plane node; kapell lab up --servers 3 has more");
        }

        foreach ((int number, JsonObject node) in servers.Take(1).Concat(workers).Index())
        {
            Refuse(node, "image", "every node runs this kapell, with its version of Kubernetes");
            ReadPatches(node, number);
            foreach (string label in KindFlags.Pairs(node["labels"]))
            {
                _flags.AddLabel(number, label);
            }

            foreach (JsonObject port in node.Items("extraPortMappings").OfType<JsonObject>())
            {
                ReadPort(port, number);
            }

            foreach (JsonObject mount in node.Items("extraMounts").OfType<JsonObject>())
            {
                ReadMount(mount, number);
            }
        }
    }

    private void ReadPort(JsonObject port, int node)
    {
        string protocol = port.Text("protocol").ToLowerInvariant();
        if (protocol is not ("" or "tcp" or "udp"))
        {
            Refuse(port, "protocol", "only TCP and UDP are forwarded");
            return;
        }

        string address = port.Text("listenAddress") is { Length: > 0 } given ? given + ":" : "";
        string ports = $"{Math.Max(0, port.Long("hostPort"))}:{port.Long("containerPort")}";
        _flags.Add("port", $"{address}{ports}{(protocol == "udp" ? "/udp" : "")}@{node}");
    }

    private void ReadMount(JsonObject mount, int node)
    {
        if (mount.Text("hostPath").Length == 0 || mount.Text("containerPath").Length == 0)
        {
            throw new FormatException($"{Where(mount)}: a mount needs hostPath and containerPath");
        }

        string[] ofComponents = ["/etc/containerd", "/etc/kubernetes", "/etc/ssl", "/usr/local/share/ca-certificates", "/opt/cni",
            "/var/lib/containerd", "/var/lib/etcd", "/var/lib/kubelet", "/var/local-path-provisioner"];
        string target = "/" + mount.Text("containerPath").TrimStart('/');
        if (ofComponents.Any(folder => (target + "/").StartsWith(folder + "/", StringComparison.Ordinal)))
        {
            Refuse(mount, "containerPath", "a mount reaches the volumes of pods, and not the node's components");
            return;
        }

        if (mount.Text("propagation") is not ("" or "None"))
        {
            Refuse(mount, "propagation", "later mounts are not passed to or from a worker");
        }

        if (mount.Bool("selinuxRelabel"))
        {
            Refuse(mount, "selinuxRelabel", "label the folder with chcon");
        }

        string source = Path.GetFullPath(mount.Text("hostPath"), _workingFolder);
        _flags.Add("mount", $"{source}:{target}{(mount.Bool("readOnly") ? ":ro" : "")}@{node}");
    }

    private void ReadNetworking(JsonObject networking)
    {
        Refuse(networking, "dnsSearch", "pods get this machine's search domains; use --kubelet-arg resolv-conf=FILE");
        _flags.Add("cluster-cidr", networking.Text("podSubnet"));
        _flags.Add("service-cidr", networking.Text("serviceSubnet"));
        if (networking.Long("apiServerPort") is > 0 and long port)
        {
            _flags.Add("secure-port", $"{port}");
        }

        string address = networking.Text("apiServerAddress");
        if (!IPAddress.TryParse(address, out IPAddress? parsed) || !IPAddress.IsLoopback(parsed))
        {
            _flags.Add("tls-san", address);
        }

        // The mode iptables is kind's default, and Services behave the same with nftables.
        if (networking.Text("kubeProxyMode") == "ipvs")
        {
            Refuse(networking, "kubeProxyMode", "the proxy uses nftables");
        }

        (string Part, bool IsOff)[] parts =
            [("cni", networking.Bool("disableDefaultCNI")), ("proxy", networking.Text("kubeProxyMode") == "none")];
        _flags.Add("disable", string.Join(',', parts.Where(static p => p.IsOff).Select(static p => p.Part)));
    }

    /// <param name="node">Null for the patches of all nodes.</param>
    private void ReadPatches(JsonObject owner, int? node)
    {
        Refuse(owner, "kubeadmConfigPatchesJSON6902", "there is no kubeadm; use the flags of kapell up");
        foreach (JsonNode text in (owner["kubeadmConfigPatches"] as JsonArray ?? []).OfType<JsonNode>())
        {
            foreach (SettingsDocument patch in SettingsDocument.ParseAll(Where(text), Encoding.UTF8.GetBytes(text.ToString())))
            {
                if (new KubeadmPatch(patch, node, _flags).Translate() is [_, ..] rest)
                {
                    Refuse(text, $"kapell up has no counterpart of {string.Join(", ", rest)}");
                }
            }
        }
    }

    private void Refuse(JsonObject owner, string field, string reason)
    {
        if (owner[field] is { } value)
        {
            Refuse(value, reason);
        }
    }

    private void Refuse(JsonNode value, string reason) => Unsupported.Add(VisibleText.Line($"{Where(value)}: {reason}"));

    private string Where(JsonNode value) => _document.Where(value.GetPath()["$.".Length..]);
}
