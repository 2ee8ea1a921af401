using System.Net;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cluster;
using Kapell.Component.Settings;
using Kapell.Kubelet.Model;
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
        containerdConfigPatches: [string]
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

    private const int ApiPortInKind = 6443;
    private const string PullCredentials = "/var/lib/kubelet/config.json";
    private const string Role = "node-role.kubernetes.io/control-plane";
    private readonly SettingsDocument _document;
    private readonly string _workingFolder;
    private readonly KindFlags _flags = new();
    private readonly string _families;
    private readonly KindMounts _mounts;
    private readonly List<PortMapping> _ports = [];
    private long _apiPort; // 0 leaves it to the cluster

    /// <param name="workingFolder">The folder that relative paths start from. As in kind, it is not the file's.</param>
    /// <exception cref="FormatException">The file is invalid.</exception>
    public KindFile(SettingsDocument document, string workingFolder)
    {
        (_document, _workingFolder) = (document, workingFolder);
        JsonObject root = document.OfKind("Cluster", "kind.x-k8s.io/v1alpha4").Read(Shape);
        Name = root["name"]?.ToString() is { Length: > 0 } name ? name : "kind";
        _families = root["networking"].Text("ipFamily");
        _apiPort = Math.Max(0, root["networking"].Long("apiServerPort"));
        JsonObject[] nodes = OrderNodes([.. root.Items("nodes").OfType<JsonObject>()]);
        _mounts = new([.. nodes.Take(1).SelectMany(static server => server.Items("extraMounts")).Select(MappingOf)]);
        ReadNodes(nodes);
        ReadNetworking(root["networking"] as JsonObject ?? []);
        ReadPatches(root, node: null);
        ReadContainerd(root);

        // The mounts come last, because the patches show which of them are for components.
        foreach ((int number, JsonObject node) in nodes.Index())
        {
            node.Items("extraMounts").ToList().ForEach(mount => ReadMount(mount, number));
        }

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

    /// <summary>The fields that act otherwise than in kind, or that a cluster can do without.</summary>
    public List<string> Warnings { get; } = [];

    public static bool Matches(SettingsDocument document) => document.Kind == "Cluster";

    /// <summary>True for a cluster from such a file, also at later starts: its server has the role with kind's empty value.</summary>
    public static bool IsSourceOf(ClusterOptions options) => options.NodeLabels.Contains(Role + "=");

    /// <param name="typed">The mappings of <c>--port</c>, which may replace the file's.</param>
    public IEnumerable<string> FlagsFor(NamedCluster cluster, params PortMapping[] typed)
    {
        string pods = (_flags.PodRanges, _families) switch
        {
            ("", "ipv6") => cluster.PodRanges("::"),
            ("", "dual") => cluster.PodRanges("0.0.0.0,::"),
            _ => _flags.PodRanges,
        };
        IEnumerable<string> ports = _ports.Where(p => !typed.Any(t => t.Replaces(p)))
            .Select(static p => $"--port={p.Listen.Address}:{p.Listen.Port}:{p.NodePort}{(p.IsUdp ? "/udp" : "")}@{p.Node}");
        IEnumerable<string> all = _flags.All($"{cluster.Node(pods.Length > 0 ? pods : "0.0.0.0", 0).Address}").Concat(ports);
        return pods.Length > 0 ? all.Append("--cluster-cidr=" + pods) : all;
    }

    /// <returns>The server, then the workers.</returns>
    private JsonObject[] OrderNodes(JsonObject[] nodes)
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

        return [.. servers.Take(1), .. workers];
    }

    private void ReadNodes(JsonObject[] nodes)
    {
        foreach (JsonNode image in nodes.Select(static n => n["image"]).OfType<JsonNode>().DistinctBy(static i => $"{i}"))
        {
            string name = $"{image}".Split('@')[0], version = ReportedVersion.OfProcess().GitVersion;
            if (name.Contains("kindest/node", StringComparison.Ordinal))
            {
                Warn(image, $"the nodes run Kubernetes {version} in place of {name}");
            }
            else
            {
                Refuse(image, $"the nodes run Kubernetes {version}, and would lack what this image adds to kindest/node");
            }
        }

        foreach ((int number, JsonObject node) in nodes.Index())
        {
            ReadPatches(node, number);
            foreach (string label in KindFlags.Pairs(node["labels"]))
            {
                _flags.AddLabel(number, label);
            }

            foreach (JsonObject port in node.Items("extraPortMappings").OfType<JsonObject>())
            {
                ReadPort(port, number);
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
        PortMapping mapping = PortMapping.Parse($"{address}{ports}{(protocol == "udp" ? "/udp" : "")}", node);
        if (mapping is not { Node: 0, IsUdp: false, NodePort: ApiPortInKind, Listen.Port: > 0 })
        {
            _ports.Add(mapping);
        }
        else if (_apiPort == 0 || _apiPort == mapping.Listen.Port)
        {
            // The API server has the same port in the node and on the host, where loopback needs no mapping.
            _apiPort = mapping.Listen.Port;
            if (NodePorts.IsWildcard(mapping.Listen.Address))
            {
                _flags.Add("tls-san", $"{mapping.Listen.Address}"); // opens it on all addresses
            }
            else if (!IPAddress.IsLoopback(mapping.Listen.Address))
            {
                _ports.Add(mapping with { NodePort = mapping.Listen.Port });
            }
        }
        else
        {
            _ports.Add(mapping with { NodePort = (int)_apiPort });
        }
    }

    private HostPathMapping MappingOf(JsonObject mount)
    {
        if (mount.Text("hostPath").Length == 0 || mount.Text("containerPath").Length == 0)
        {
            throw new FormatException($"{Where(mount)}: a mount needs hostPath and containerPath");
        }

        string source = Path.GetFullPath(mount.Text("hostPath"), _workingFolder);
        return new HostPathMapping(source, "/" + mount.Text("containerPath").Trim('/'), mount.Bool("readOnly"));
    }

    private void ReadMount(JsonObject mount, int node)
    {
        string[] ofComponents = ["/etc/containerd", "/etc/kubernetes", "/etc/ssl", "/usr/local/share/ca-certificates", "/opt/cni",
            "/var/lib/containerd", "/var/lib/etcd", "/var/lib/kubelet", "/var/local-path-provisioner"];
        HostPathMapping mapping = MappingOf(mount);
        if (mapping.NodePath == PullCredentials && File.Exists(mapping.Source))
        {
            _flags.Add("registry-auth", mapping.Source);
            return;
        }

        if (ofComponents.Any(folder => KindMounts.Covers(folder, mapping.NodePath)))
        {
            if (!_mounts.IsUsed(mapping))
            {
                Refuse(mount, "containerPath", "a mount reaches the volumes of pods, and the components whose patches name its files");
            }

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

        _flags.Add("mount", $"{mapping}@{node}");
    }

    private void ReadNetworking(JsonObject networking)
    {
        Refuse(networking, "dnsSearch", "pods get this machine's search domains; use --kubelet-arg resolv-conf=FILE");
        _flags.PodRanges = _flags.PodRanges.Length > 0 ? _flags.PodRanges : networking.Text("podSubnet");
        _flags.Add("service-cidr", networking.Text("serviceSubnet"));
        if (_apiPort > 0)
        {
            _flags.Add("secure-port", $"{_apiPort}");
        }

        string address = networking.Text("apiServerAddress");
        if (!IPAddress.TryParse(address, out IPAddress? parsed) || !IPAddress.IsLoopback(parsed))
        {
            _flags.Add("tls-san", address);
        }

        // The mode iptables is kind's default, and Services behave the same with nftables.
        if (networking["kubeProxyMode"] is { } mode && $"{mode}" == "ipvs")
        {
            Warn(mode, "the proxy uses nftables");
        }

        (string Part, bool IsOff)[] parts =
            [("cni", networking.Bool("disableDefaultCNI")), ("proxy", networking.Text("kubeProxyMode") == "none")];
        _flags.Add("disable", string.Join(',', parts.Where(static p => p.IsOff).Select(static p => p.Part)));
    }

    /// <param name="node">Null for the patches of all nodes.</param>
    private void ReadPatches(JsonObject owner, int? node)
    {
        foreach (JsonNode text in (owner["kubeadmConfigPatches"] as JsonArray ?? []).OfType<JsonNode>())
        {
            foreach (SettingsDocument patch in SettingsDocument.ParseAll(Where(text), Encoding.UTF8.GetBytes(text.ToString())))
            {
                ReadPatch(text, patch, node);
            }
        }

        foreach (JsonObject target in owner.Items("kubeadmConfigPatchesJSON6902"))
        {
            // A settings document must be an object.
            byte[] wrapped = Encoding.UTF8.GetBytes("operations:\n " + target.Text("patch").ReplaceLineEndings("\n "));
            JsonObject list = SettingsDocument.Parse(Where(target), wrapped).Read(SettingsShape.Of("operations: [any]"));
            foreach (JsonObject operation in list.Items("operations"))
            {
                if (KubeadmPatch.AsMergePatch(target.Text("kind"), operation) is { } merged)
                {
                    ReadPatch(target, SettingsDocument.Of(Where(target), merged), node);
                }
                else
                {
                    Refuse(target, $"{operation.Text("op")} {operation.Text("path")}: a patch can only set fields and append to lists");
                }
            }
        }
    }

    private void ReadPatch(JsonNode place, SettingsDocument document, int? node)
    {
        KubeadmPatch patch = new(document, node, _flags, _mounts);
        Report(place, patch.Translate(), patch.Warnings);
    }

    private void ReadContainerd(JsonObject root)
    {
        foreach (JsonNode text in (root["containerdConfigPatches"] as JsonArray ?? []).OfType<JsonNode>())
        {
            ContainerdPatch patch = new(_flags, _mounts);
            patch.Translate($"{text}");
            Report(text, patch.Refused, patch.Warnings);
        }

        bool namesHosts = $"{root["containerdConfigPatches"]}".Contains("config_path", StringComparison.Ordinal);
        if (!namesHosts && root["nodes"] is { } nodes)
        {
            ContainerdPatch mounted = new(_flags, _mounts);
            mounted.ReadHosts(ContainerdPatch.UsualHosts);
            Report(nodes, mounted.Refused, mounted.Warnings);
        }
    }

    private void Report(JsonNode patch, List<string> refused, List<string> warnings)
    {
        warnings.ForEach(warning => Warn(patch, warning));
        if (refused.Count > 0)
        {
            Refuse(patch, $"kapell up has no counterpart of {string.Join(", ", refused)}");
        }
    }

    private void Warn(JsonNode value, string warning) => Warnings.Add(VisibleText.Line($"{Where(value)}: {warning}"));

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
