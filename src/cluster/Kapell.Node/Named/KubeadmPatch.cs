using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cluster.Settings;
using Kapell.Kubelet.Model;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.Node.Named;

/// <summary>Translates the labels, taints and component flags in one of kind's patches for kubeadm.</summary>
/// <param name="node">The number of the node that has the patch; null for a patch of all nodes.</param>
internal sealed class KubeadmPatch(SettingsDocument patch, int? node, KindFlags flags, KindMounts mounts)
{
    private static readonly Dictionary<string, string> Parts = new()
    {
        ["apiServer.extraArgs"] = "apiserver",
        ["controllerManager.extraArgs"] = "controller-manager",
        ["scheduler.extraArgs"] = "scheduler",
        ["etcd.local.extraArgs"] = "etcd",
    };

    /// <summary>Fields and flags that only tune kubeadm or kind's containers, with the reason for which a cluster does without.</summary>
    private static readonly (string Names, string Reason)[] Dispensable =
    [
        ("kubernetesVersion imageRepository clusterName dns.imageRepository dns.imageTag etcd.local.imageRepository etcd.local.imageTag",
            "all components are part of this kapell"),
        ("timeouts apiServer.timeoutForControlPlane nodeRegistration.ignorePreflightErrors nodeRegistration.criSocket", "no kubeadm runs"),
        ("etcd.local.dataDir", "the store is in the cluster's folder"), ("v", "say --v to kapell itself"),
        ("cgroupDriver cgroup-driver cgroupRoot cgroup-root", "kapell chooses the cgroups"),
        ("serverTLSBootstrap rotate-server-certificates rotateCertificates", "kapell issues and renews the nodes' certificates"),
        ("mode ipvs iptables nftables conntrack", "the proxy uses nftables, and this machine's connection tracking"),
    ];

    /// <summary>The kubelet's flags that do no harm on more nodes than the file names.</summary>
    private static readonly string[] OfCapacity = ["max-pods", "system-reserved", "kube-reserved", "eviction-hard"];

    private readonly List<string> _rest = [];
    private readonly JsonObject _root = patch.Read(SettingsShape.Of("{'*': any}"));

    public List<string> Warnings { get; } = [];

    /// <summary>The nodes on which kubeadm would read the patch: the server runs <c>init</c>, and workers <c>join</c>.</summary>
    private IEnumerable<int> Nodes => (patch.Kind == "InitConfiguration" ? [0] : Enumerable.Range(1, flags.Workers))
        .Where(number => (node ?? number) == number);

    /// <summary>Converts an operation of a JSON patch to a merge patch; null unless it sets a field or appends to a list.</summary>
    public static JsonObject? AsMergePatch(string kind, JsonObject operation)
    {
        string[] path = operation.Text("path").Split('/');
        if (operation.Text("op") is not ("add" or "replace") || path is not ["", not "-", ..] || path.Any(p => int.TryParse(p, out _)))
        {
            return null;
        }

        JsonNode? value = operation["value"]?.DeepClone();
        foreach (string part in path.Skip(2).Reverse())
        {
            value = part == "-" ? new JsonArray(value) : new JsonObject { [part] = value };
        }

        return new JsonObject { [path[1]] = value, ["kind"] = kind };
    }

    /// <returns>The fields that have no counterpart.</returns>
    public List<string> Translate()
    {
        if (patch.Kind is "InitConfiguration" or "JoinConfiguration" && !Nodes.Any())
        {
            Warnings.Add($"no node reads this {patch.Kind}, in kind either");
            return [];
        }

        foreach ((string field, JsonNode? value) in _root)
        {
            Read(field, value);
        }

        return _rest;
    }

    private void Read(string path, JsonNode? value)
    {
        switch (patch.Kind, path, value)
        {
            case (_, "kind" or "apiVersion" or "metadata", _) or (_, _, null):
            case ("ClusterConfiguration", "apiServer.extraVolumes" or "controllerManager.extraVolumes" or "scheduler.extraVolumes", _):
            case var _ when LeaveOut(path):
                break;
            case ("InitConfiguration" or "JoinConfiguration", "nodeRegistration.kubeletExtraArgs", not JsonValue):
                KindFlags.Pairs(value).ToList().ForEach(AddNodeFlag);
                break;
            case ("InitConfiguration" or "JoinConfiguration", "nodeRegistration.taints", JsonArray taints):
                SetTaints([.. taints.Select(static t => $"{t.Text("key")}={t.Text("value")}:{t.Text("effect")}")]);
                break;
            case ("ClusterConfiguration", "apiServer.certSANs", JsonArray names):
                flags.Add("tls-san", string.Join(',', names.Select(static n => $"{n}").Except(["localhost", "127.0.0.1"])));
                break;
            case ("ClusterConfiguration", _, not JsonValue) when Parts.TryGetValue(path, out string? part):
                KindFlags.Pairs(value).ToList().ForEach(pair => AddFlag(part, pair));
                break;
            case ("ClusterConfiguration", "networking.podSubnet", JsonValue):
                flags.PodRanges = $"{value}";
                break;
            case ("ClusterConfiguration", "networking.serviceSubnet", JsonValue):
                flags.Add("service-cidr", $"{value}");
                break;
            case ("KubeProxyConfiguration", "metricsBindAddress", JsonValue) when $"{value}" is "0.0.0.0" or "0.0.0.0:10249" or "::":
                flags.Add("metrics-address", KindFlags.ServerAddress);
                break;
            case ("KubeletConfiguration", _, { } setting) when node is null or 0: // kubeadm gives the server's to all nodes
                AddKubeletField(path, setting);
                break;
            case (_, _, JsonObject fields):
                foreach ((string field, JsonNode? inner) in fields)
                {
                    Read($"{path}.{field}", inner);
                }

                break;
            default:
                _rest.Add(path);
                break;
        }
    }

    private void AddKubeletField(string field, JsonNode value)
    {
        try
        {
            ComponentFlag.TextsOf("kubelet", field, value).ToList().ForEach(pair => AddFlag("kubelet", pair));
        }
        catch (Exception e) when (e is FlagException or InvalidOperationException)
        {
            _rest.Add($"{field} ({e.Message})");
        }
    }

    private void AddFlag(string part, string pair)
    {
        ComponentFlag flag = ComponentFlag.Parse(part, pair);
        if (flag.Name is "enable-admission-plugins" or "runtime-config")
        {
            flags.Add(flag.Name, flag.Value);
        }
        else if (flag is { Part: "controller-manager" or "scheduler", Name: "bind-address", Value: "0.0.0.0" or "::" })
        {
            flags.Add("metrics-address", KindFlags.ServerAddress); // for a Prometheus in the cluster, and not for other machines
        }
        else if (flag.Value.StartsWith('/') && OwnedFlags.WhyRefused(flag, []) is null && OnHost(flag) is { } file)
        {
            flags.Add(part + "-arg", $"{flag.Name}={file}");
        }
        else if (flag is { Name: "audit-log-path", Value: ['/', ..] })
        {
            Warnings.Add("no mount has audit-log-path, so the audit log is with the other logs in the cluster's folder");
        }
        else if (Accept(flag))
        {
            flags.Add(part + "-arg", pair);
        }
    }

    /// <summary>Follows a path through the component's <c>extraVolumes</c> and the node's mounts; null if it ends in the node.</summary>
    private string? OnHost(ComponentFlag flag)
    {
        string? section = Parts.FirstOrDefault(p => p.Value == flag.Part).Key?.Split('.')[0];
        HostPathMapping[] volumes = [.. (section is null ? null : _root[section] as JsonObject).Items("extraVolumes")
            .Select(static v => new HostPathMapping(v.Text("hostPath"), v.Text("mountPath").TrimEnd('/'), IsReadOnly: false))];
        return mounts.OnHost(HostPathMapping.Resolve(volumes, flag.Value));
    }

    /// <summary>Warns of a field or flag that is <see cref="Dispensable"/>, and returns false for any other.</summary>
    private bool LeaveOut(string name)
    {
        string? reason = Array.Find(Dispensable, d => d.Names.Split(' ').Contains(name)).Reason;
        if (reason is not null)
        {
            Warnings.Add($"{name} is left out: {reason}");
        }

        return reason is not null;
    }

    private void AddNodeFlag(string pair)
    {
        ComponentFlag flag = ComponentFlag.Parse("kubelet", pair);
        string[] items = flag.Value.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        if (flag.Name == "register-with-taints")
        {
            SetTaints(items);
            return;
        }

        if (LeaveOut(flag.Name))
        {
            return;
        }

        foreach (int number in Nodes)
        {
            if (flag.Name == "node-labels")
            {
                Array.ForEach(items, label => flags.AddLabel(number, label));
            }
            else if (number == 0 && flags.Workers > 0 && OfCapacity.Contains(flag.Name))
            {
                Warnings.Add($"the workers get {flag.Name} too, unless they have their own");
                AddFlag("kubelet", pair);
            }
            else if (number == 0 && flags.Workers > 0)
            {
                _rest.Add($"{flag.Name} (the workers would get it too)");
            }
            else if (number == 0)
            {
                AddFlag("kubelet", pair);
            }
            else if (Accept(flag))
            {
                flags.Add("worker-arg", $"kubelet-arg={pair}@{number}");
            }
        }
    }

    private void SetTaints(string[] taints)
    {
        foreach (int number in Nodes)
        {
            if (number == 0)
            {
                flags.ServerTaints = taints;
            }
            else
            {
                flags.Add("worker-arg", $"node-taint={string.Join(',', taints)}@{number}");
            }
        }
    }

    /// <summary>Notes why a component cannot take a flag.</summary>
    private bool Accept(ComponentFlag flag)
    {
        if (LeaveOut(flag.Name))
        {
            return false;
        }

        string? why = OwnedFlags.WhyRefused(flag, []) ?? (flag.Value.StartsWith('/') ? "it names a file in kind's container" : null);
        if (why is not null)
        {
            _rest.Add($"{flag.Name} ({why})");
        }

        return why is null;
    }
}
