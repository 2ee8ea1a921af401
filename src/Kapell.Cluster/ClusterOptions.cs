using Microsoft.Extensions.Logging;

namespace Kapell.Cluster;

/// <summary>What a cluster is to be like. The defaults are those of <c>kapell up</c>.</summary>
internal sealed record ClusterOptions
{
    /// <summary>What <see cref="Disabled"/> can leave out.</summary>
    public static IReadOnlyList<string> Parts { get; } = ["proxy", "network-policies", "dns", "loadbalancer", "ingress", "local-path",
        "routes", "history"];

    public required string DataDir { get; init; }
    public required string NodeName { get; init; }

    /// <summary>The address that this node is known by; empty leaves the choice.</summary>
    public string NodeIp { get; init; } = "";

    /// <summary>An address for clients outside, which is always at one of the servers; empty for none.</summary>
    public string VirtualIp { get; init; } = "";

    /// <summary>What the next start is to know without being told, as name and text of each flag.</summary>
    public IReadOnlyDictionary<string, string> KeptFlags { get; init; } = new Dictionary<string, string>();

    /// <summary>Folder of image archives for the local registry.</summary>
    public string Images { get; init; } = "";

    /// <summary>Images come only from the local folder.</summary>
    public bool Offline { get; init; }

    public int EtcdPort { get; init; } = 2379;
    public int EtcdPeerPort { get; init; } = 2380;
    /// <summary>How many servers vote in the store once there are so many: an odd number.</summary>
    public int Voters { get; init; } = 3;

    public int SecurePort { get; init; } = 6443;
    public int KubeletPort { get; init; } = 10250;
    public int MirrorPort { get; init; }
    public int SimulatedNodes { get; init; }

    /// <summary>An autoscaler may make so many of them; 0: there is none.</summary>
    public int SimulatedNodesMax { get; init; }

    /// <summary>Addresses for pods; empty leaves the choice to the node.</summary>
    public string ClusterCidr { get; init; } = "";

    public string ServiceCidr { get; init; } = "10.96.0.0/12";
    public TimeSpan ReadyTimeout { get; init; } = TimeSpan.FromSeconds(90);
    public LogLevel LogLevel { get; init; } = LogLevel.Information;

    /// <summary>Gets a copy of each entry of the components' log files.</summary>
    public ILoggerFactory? LogCopies { get; init; }

    /// <summary>Neither controllers nor scheduler run, so nothing acts on what is written.</summary>
    public bool ApiServerOnly { get; init; }

    /// <summary>False: nothing is flushed to the disk, and a cluster is gone with its machine. For tests.</summary>
    public bool Durable { get; init; } = true;

    /// <summary>Parts that the user brings, or does without.</summary>
    public IReadOnlyList<string> Disabled { get; init; } = [];

    /// <summary>Of the API server, beside those that are always on.</summary>
    public IReadOnlyList<string> AdmissionPlugins { get; init; } = [];

    /// <summary>APIs to switch on or off, such as <c>api/beta=true</c>.</summary>
    /// <exception cref="Base.FlagException">A word that cannot be.</exception>
    public IReadOnlyList<string> RuntimeConfig
    {
        get;
        init
        {
            _ = new Kapell.ApiServer.Registry.RuntimeConfig(value);
            field = value;
        }
    } = [];

    /// <summary>The bind address of the metrics ports of controllers, scheduler and proxy. Empty: they have no ports.</summary>
    public string MetricsAddress { get; init; } = "";

    /// <summary>Containers that name no seccomp profile get containerd's.</summary>
    public bool SeccompDefault { get; init; }

    /// <summary>The periodic backups also hold the folders of this machine's local claims.</summary>
    public bool BackupVolumes { get; init; }

    /// <summary>Where API server and kubelet listen. Tests stay on the loopback.</summary>
    public string BindAddress { get; init; } = "0.0.0.0";

    /// <summary>Ports in the order of the messages: flag, number.</summary>
    public IEnumerable<(string Flag, int Port)> Ports =>
        [("--etcd-port", EtcdPort), ("--etcd-peer-port", EtcdPeerPort), ("--secure-port", SecurePort), .. NodePorts];

    /// <summary>Those that a node has too which joined another machine's cluster.</summary>
    public IEnumerable<(string Flag, int Port)> NodePorts => [("--kubelet-port", KubeletPort), ("--mirror-port", MirrorPort)];

    public bool Runs(string part) => !Disabled.Contains(part);

    /// <summary>A store and an API server on free ports of the loopback, in which a backup is read.</summary>
    public static ClusterOptions OnLoopback(string dataDir, string name)
    {
        HashSet<int> free = [];
        while (free.Count < 4)
        {
            free.Add(MachineCheck.FreePort(0));
        }

        int[] ports = [.. free];
        return new ClusterOptions
        {
            DataDir = dataDir, NodeName = name, NodeIp = "127.0.0.1", BindAddress = "127.0.0.1", ApiServerOnly = true, Offline = true,
            Disabled = Parts, EtcdPort = ports[0], EtcdPeerPort = ports[1], SecurePort = ports[2], KubeletPort = ports[3],
        };
    }
}
