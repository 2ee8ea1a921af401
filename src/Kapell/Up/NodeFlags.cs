using Kapell.Base;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Cli.Up;

/// <summary>The flags of every command that makes this machine a node.</summary>
internal sealed class NodeFlags
{
    private const int NodeNameMax = 63;
    private readonly FlagValue<string> _dataDir, _images, _node, _address;
    private readonly FlagValue<bool> _offline;
    private readonly FlagValue<TimeSpan> _ready;
    private FlagValue<int>? _kubelet, _mirror, _verbosity;
    private FlagValue<string>? _metrics;

    /// <param name="dataDirHelp">The help text of <c>--data-dir</c>.</param>
    public NodeFlags(FlagSet flags, string dataDirHelp)
    {
        _dataDir = flags.String("data-dir", ClusterLayout.DefaultDataDir, dataDirHelp);
        Detach = flags.Bool("detach", false, "Run in the background; return when the node is Ready, or fail with the reason.");
        _offline = flags.Bool("offline", false, "Images come only from the local folder; no registry is ever asked.");
        Install = flags.Bool("install", true, "Install missing Debian packages (when root).");
        _images = flags.String("images", ClusterLayout.DefaultImages,
            "Folder of image archives (OCI layouts in .tar) that the local registry serves.");
        _ready = flags.Duration("ready-timeout", TimeSpan.FromSeconds(90), "How long the node may take to become Ready.");
        flags.Group("Node and network");
        _node = flags.String("node-name", MachineName, "Name of the node: lower case letters, digits, '-' and '.', at most 63.");
        _address = flags.String("node-ip", "",
            "The node's IPv4 address, where the other nodes reach it; empty: the first that is not on a container interface.");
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
            "An IPv4 address, such as 0.0.0.0, at which controllers (10257), scheduler (10259) and proxy (10249) serve metrics, where "
                + "Prometheus' charts look for them. The API server's /metrics has them without this flag.");
    }

    public void AddLogs(FlagSet flags)
    {
        flags.Group("Logs");
        _verbosity = flags.Int("v", 0, "Log verbosity: 0 information, 4 and above debug.");
    }

    /// <exception cref="FlagException">A flag's value is invalid.</exception>
    public ClusterOptions Read()
    {
        CheckNodeName(_node.Value);
        CheckIpv4("node-ip", _address.Value);
        CheckIpv4("metrics-address", _metrics!.Value); // AddPorts has run
        return new ClusterOptions
        {
            DataDir = DataDir, Offline = _offline.Value, Images = Path.GetFullPath(_images.Value), NodeName = _node.Value,
            NodeIp = _address.Value, MetricsAddress = _metrics.Value,
            // Callers run AddPorts and AddLogs before Read.
            KubeletPort = _kubelet!.Value, MirrorPort = _mirror!.Value, ReadyTimeout = _ready.Value,
            LogLevel = _verbosity!.Value >= 4 ? LogLevel.Debug : LogLevel.Information,
        };
    }

    private static void CheckIpv4(string flag, string address)
    {
        if (address.Length > 0 && !(System.Net.IPAddress.TryParse(address, out System.Net.IPAddress? ip)
            && ip.AddressFamily == System.Net.Sockets.AddressFamily.InterNetwork))
        {
            throw new FlagException($"--{flag}: \"{address}\" is not an IPv4 address");
        }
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
