using System.Net;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Settings;
using Kapell.Machinery;
using Kapell.Node.Runtime;
using Microsoft.Extensions.Logging;

namespace Kapell.Cli.Up;

/// <summary>The flags of every command that makes this machine a node.</summary>
internal sealed class NodeFlags
{
    private const int NodeNameMax = 63;
    private readonly FlagValue<string> _dataDir, _images, _node, _address, _interface, _volumes, _bind;
    private readonly FlagValue<IReadOnlyList<string>> _labels, _taints, _domains;
    private readonly SettingFlags _all;
    private readonly RuntimeFlags _runtime;
    private readonly FlagValue<bool> _offline;
    private readonly FlagValue<TimeSpan> _ready;
    private FlagValue<int>? _kubelet, _mirror, _verbosity;
    private FlagValue<string>? _metrics;

    /// <param name="dataDirHelp">The help text of <c>--data-dir</c>.</param>
    public NodeFlags(SettingFlags all, string dataDirHelp)
    {
        FlagSet flags = (_all = all).Set;
        flags.String("config", "", $"A YAML file with these flags as its keys. Default: {ConfigFile.Usual}, if it exists.");
        _dataDir = flags.String("data-dir", ClusterLayout.DefaultDataDir, dataDirHelp);
        Detach = flags.Bool("detach", false, "Run in the background; return when the node is Ready, or fail with the reason.");
        _offline = flags.Bool("offline", false,
            "Cut the node off from the outside: images come only from the local folder, and pods reach neither other networks nor their "
                + "DNS servers. See --pull-images.");
        Install = flags.Bool("install", true, "Install missing Debian packages (when root).");
        _images = flags.String("images", ClusterLayout.DefaultImages,
            "Folder of image archives (OCI layouts in .tar) that the local registry serves.");
        _volumes = flags.String("local-volumes-dir", "", "Keep the volumes of the class local-path below this folder, not in DIR/volumes.");
        _ready = flags.Duration("ready-timeout", TimeSpan.FromSeconds(90), "How long the node may take to become Ready.");
        flags.Group("Node and network");
        _node = flags.String("node-name", MachineName, "Name of the node: lower case letters, digits, '-' and '.', at most 63.");
        _address = flags.String("node-ip", "",
            "The node's address, where the other nodes reach it, or IPV4,IPV6 in a dual-stack cluster; empty: that of --node-interface, or "
                + "else the first.");
        _interface = flags.String("node-interface", "",
            "The interface whose address the node takes, while it has one. A new cluster takes that of the default route.");
        _bind = flags.String("bind-address", "",
            "Store, API server and kubelet listen on no other outside address than this one, which becomes the node's.");
        _labels = flags.List("node-label", [], "KEY=VALUE: labels of the node.");
        _taints = flags.List("node-taint", [], "KEY=VALUE:EFFECT: taints of the node.");
        _domains = flags.List("dns-domain", [], "DOMAIN=ADDRESS[:PORT]: the DNS server that this node's pods ask for one domain.");
        _runtime = new RuntimeFlags(all);
    }

    /// <summary>The default node name, derived from the host name.</summary>
    public static string MachineName => Environment.MachineName.ToLowerInvariant().Replace('_', '-');

    public string DataDir => Path.GetFullPath(_dataDir.Value);

    public FlagValue<bool> Detach { get; }

    /// <summary>True if missing packages may be installed.</summary>
    public FlagValue<bool> Install { get; }

    public void AddPorts(FlagSet flags)
    {
        _kubelet = flags.Int("kubelet-port", 10250, "The kubelet's port.");
        _mirror = flags.Int("mirror-port", 0, "The local image registry's port (loopback); 0 takes a free one at each start.");
        _metrics = flags.String("metrics-address", "",
            "An address, such as 0.0.0.0 or ::, at which controllers (10257), scheduler (10259) and proxy (10249) serve metrics, where "
                + "Prometheus' charts look for them. The API server's /metrics has them without this flag.");
    }

    /// <summary>Declares <c>--COMPONENT-arg</c> for each component.</summary>
    public void AddComponents(IEnumerable<string> components)
    {
        _all.Set.Group("Flags of the components");
        foreach (string component in components)
        {
            _all.Repeated(component + "-arg", $"NAME=VALUE: a flag of kapell {component}"
                + (component == "kubelet" ? ", or a field of KubeletConfiguration." : "."));
        }
    }

    /// <exception cref="FlagException">A flag's value is invalid.</exception>
    public RuntimeSettings ReadRuntime() => _runtime.Read(_offline.Value);

    public void AddLogs(FlagSet flags)
    {
        flags.Group("Logs");
        _verbosity = flags.Int("v", 0, "Log verbosity: 0 information, 4 and above debug.");
    }

    /// <exception cref="FlagException">A flag's value is invalid.</exception>
    public ClusterOptions Read()
    {
        CheckNodeName(_node.Value);
        CheckEach("node-ip", [_address.Value], IpFamilies.FaultOfAddresses);
        CheckEach("metrics-address", [_metrics!.Value], // AddPorts has run
            static a => a.Length == 0 || IPAddress.TryParse(a, out _) ? null : "this is not an IP address");
        CheckEach("node-label", _labels.Value, NodeMarks.FaultOfLabel);
        CheckEach("node-taint", _taints.Value, NodeMarks.FaultOfTaint);
        CheckEach("dns-domain", _domains.Value,
            static d => d.Split('=', 2) is [var domain, var server] && IPEndPoint.TryParse(server, out _)
            && Names.IsDns1123Subdomain(domain.TrimEnd('.')).Count == 0 ? null : "write it like corp.example=192.0.2.53");
        CheckEach("dns-domain", _domains.Value, static d => ("." + d.Split('=')[0].TrimEnd('.'))
            .EndsWith(".cluster.local", StringComparison.Ordinal) ? "the cluster itself answers for cluster.local" : null);
        CheckEach("images", [_images.Value], static folder => folder.Length > 0 ? null : "name a folder");
        string? bound = ReadBindAddress();
        return new ClusterOptions
        {
            BindAddress = bound ?? IPAddress.Any.ToString(), IsBoundByUser = bound is not null, LocalVolumesDir = _volumes.Value,
            NodeInterface = _interface.Value, NodeLabels = _labels.Value, NodeTaints = _taints.Value, DnsDomains = _domains.Value,
            ComponentFlags = [.. ComponentFlag.Parts.SelectMany(c => _all.Items(c + "-arg").Select(a => ComponentFlag.Parse(c, a)))],
            DataDir = DataDir, Offline = _offline.Value, Images = Path.GetFullPath(_images.Value), NodeName = _node.Value,
            NodeIp = _address.Value.Length > 0 ? IpFamilies.Canonical(_address.Value) : bound ?? "",
            MetricsAddress = IpFamilies.Canonical(_metrics.Value),
            // Callers run AddPorts and AddLogs before Read.
            KubeletPort = _kubelet!.Value, MirrorPort = _mirror!.Value, ReadyTimeout = _ready.Value,
            LogLevel = _verbosity!.Value >= 4 ? LogLevel.Debug : LogLevel.Information,
        };
    }

    /// <param name="faultOf">Returns what is wrong with one item, or null.</param>
    public static void CheckEach(string flag, IEnumerable<string> items, Func<string, string?> faultOf)
    {
        foreach (string item in items)
        {
            if (faultOf(item) is { } fault)
            {
                throw new FlagException($"--{flag} \"{item}\": {fault}");
            }
        }
    }

    /// <summary>An interface that was saved may be gone for a while. One that a person has just named must be there.</summary>
    public static void CheckInterface(StartSettings settings) => CheckEach("node-interface",
        settings.Values.Except(settings.Saved).Where(static s => s is { Name: "node-interface", Text.Length: > 0 })
            .Select(static s => s.Text),
        static name => (HostFacts.AddressOf(name) ?? HostFacts.AddressOf(name, isIpv6: true)) is null
            ? "this machine has no such interface with an address; see ip address" : null);

    /// <returns>Null for all addresses.</returns>
    private string? ReadBindAddress()
    {
        if (_bind.Value is "" or "0.0.0.0" or "::")
        {
            return null;
        }

        if (!IPAddress.TryParse(_bind.Value, out IPAddress? address) || IPAddress.IsLoopback(address))
        {
            throw new FlagException($"--bind-address \"{_bind.Value}\": must be an IP address that pods can reach, so not the loopback");
        }

        if (_address.Value.Length > 0 && IpFamilies.Canonical(_address.Value).Split(',')[0] != address.ToString())
        {
            throw new FlagException($"--bind-address {address}: must be the first address of --node-ip, at which other nodes connect");
        }

        return address.ToString();
    }

    /// <summary>Validates the name early: if the API server refused it, the start would only time out waiting for the node.</summary>
    private static void CheckNodeName(string name)
    {
        if (Names.IsDns1123Subdomain(name) is { Count: > 0 } faults)
        {
            throw new FlagException($"--node-name \"{name}\": {faults[0]}");
        }

        if (name.Length > NodeNameMax)
        {
            throw new FlagException(
                $"--node-name \"{name}\": must be no more than {NodeNameMax} characters, as it is also the label kubernetes.io/hostname");
        }
    }
}
