using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Settings;
using Microsoft.Extensions.Logging;

namespace Kapell.Cluster;

/// <summary>The settings of a cluster. The defaults are those of <c>kapell up</c>.</summary>
internal sealed record ClusterOptions
{
    /// <summary>The optional components, which <see cref="Disabled"/> may name.</summary>
    public static IReadOnlyList<string> Parts { get; } = ["proxy", "network-policies", "dns", "loadbalancer", "ingress", "local-path",
        "routes", "history", "cni"];

    public required string DataDir { get; init; }
    public required string NodeName { get; init; }

    /// <summary>The node's IP address, or one of each family; a missing one is detected.</summary>
    public string NodeIp { get; init; } = "";

    /// <summary>The interface whose address the node prefers; empty for none.</summary>
    public string NodeInterface { get; init; } = "";

    /// <summary>See <see cref="NodeMarks"/>.</summary>
    public IReadOnlyList<string> NodeLabels { get; init; } = [];

    public IReadOnlyList<string> NodeTaints { get; init; } = [];

    /// <summary>More DNS names and addresses for the API server's certificate.</summary>
    public IReadOnlyList<string> TlsNames { get; init; } = [];

    /// <summary>The classes of other controllers that the ingress serves, each as <c>CONTROLLER</c> or <c>NAME=CONTROLLER</c>.</summary>
    public IReadOnlyList<string> IngressClasses { get; init; } = [];

    /// <summary>The addresses on which the ingress listens; empty for the usual ones.</summary>
    public IReadOnlyList<string> IngressAddresses { get; init; } = [];

    /// <summary>The addresses in the status of Ingresses; empty for those of the servers.</summary>
    public IReadOnlyList<string> IngressPublished { get; init; } = [];

    public string? IngressMetricsAddress { get; init; }

    /// <summary>The heap of each traffic process; null for the default.</summary>
    public long? IngressMemoryBytes { get; init; }

    public bool IngressAccessLog { get; init; }

    /// <summary>The CIDRs of the proxies in front of the ingress.</summary>
    public IReadOnlyList<string> TrustedProxies { get; init; } = [];

    /// <summary>See <see cref="VolumesLink"/>.</summary>
    public string LocalVolumesDir { get; init; } = "";

    /// <summary>Null keeps the administrator's kubeconfig private.</summary>
    public KubeconfigAccess? KubeconfigAccess { get; init; }

    /// <summary>True if the user has set <see cref="BindAddress"/>. It then applies neither to the loopback nor to the ingress.</summary>
    public bool IsBoundByUser { get; init; }

    /// <summary>The user's own flags for components.</summary>
    public IReadOnlyList<ComponentFlag> ComponentFlags { get; init; } = [];

    /// <summary>Domains with DNS servers of their own, each as <c>DOMAIN=SERVER</c>.</summary>
    public IReadOnlyList<string> DnsDomains { get; init; } = [];

    /// <summary>True runs a Consul server whose catalog has the cluster's Services.</summary>
    public bool Consul { get; init; }

    /// <summary>True if this server has no node. Its workers then run the whole network, and offer it tunnels.</summary>
    public bool HasNoNode { get; init; }

    /// <summary>True in a hosted cluster's pod, which neither marks its machine nor looks for peers by broadcast.</summary>
    public bool IsHosted { get; init; }

    /// <summary>The image of hosted clusters; empty if this server hosts none.</summary>
    public string HostingImage { get; init; } = "";

    public int HostingPort { get; init; } = Hosting.Decisions.HostingSettings.Port;

    /// <summary>The DNS domain with a name for each hosted cluster; empty for none.</summary>
    public string HostingDomain { get; init; } = "";

    /// <summary>True if this worker offers the API servers a tunnel, because they cannot dial it.</summary>
    public bool Tunnel { get; init; }

    /// <summary>On a worker of a hosted cluster: the cluster's name at the router.</summary>
    public string ServerName { get; init; } = "";

    /// <summary>A folder of manifests to apply; empty for none.</summary>
    public string ApplyFolder { get; init; } = "";

    /// <summary>Keeps a copy of the administrator's kubeconfig current for another user, and returns its path. Null makes none.</summary>
    public Func<CancellationToken, Task<string>>? ShareKubeconfig { get; init; }

    /// <summary>The settings of this start that are not defaults, for <c>kapell config</c> and for servers that join.</summary>
    public IReadOnlyList<SettingValue> InForce { get; init; } = [];

    /// <summary>A virtual IP for external clients, held by one server at a time; empty for none.</summary>
    public string VirtualIp { get; init; } = "";

    /// <summary>Flags to save for the next start, by name.</summary>
    public IReadOnlyDictionary<string, string> KeptFlags { get; init; } = new Dictionary<string, string>();

    /// <summary>Folder of image archives for the local registry.</summary>
    public string Images { get; init; } = "";

    /// <summary>True if images are pulled only from the local folder.</summary>
    public bool Offline { get; init; }

    public int EtcdPort { get; init; } = 2379;
    public int EtcdPeerPort { get; init; } = 2380;
    /// <summary>The wanted number of voting etcd members, an odd number. Further servers are learners.</summary>
    public int Voters { get; init; } = 3;

    /// <summary>How long after a machine's death its pods are replaced; null for upstream's six minutes.</summary>
    public TimeSpan? FailoverAfter { get; init; }

    public int SecurePort { get; init; } = 6443;
    public int KubeletPort { get; init; } = 10250;
    public int MirrorPort { get; init; }

    /// <summary>The loopback port of the registry that accepts pushes; 0 for none.</summary>
    public int RegistryPort { get; init; }

    /// <summary>True if only this cluster uses the node's address. Ingress and node ports then stay off the machine's others.</summary>
    public bool HasOwnAddress { get; init; }

    /// <summary>True if the ingress also serves the class nginx, until the user installs a controller for it.</summary>
    public bool StandsInForNginx { get; init; }

    /// <summary>The ingress' ports at an own address.</summary>
    public (int Http, int Https) IngressPorts { get; init; } = (80, 443);

    public int SimulatedNodes { get; init; }

    /// <summary>The number of simulated nodes up to which the autoscaler scales; 0 disables the autoscaler.</summary>
    public int SimulatedNodesMax { get; init; }

    /// <summary>The CIDRs of all pods, as a <see cref="DualStack"/> list; empty to choose one automatically.</summary>
    public string ClusterCidr { get; init; } = "";

    public string ServiceCidr { get; init; } = "10.96.0.0/12";
    public TimeSpan ReadyTimeout { get; init; } = TimeSpan.FromSeconds(90);
    public LogLevel LogLevel { get; init; } = LogLevel.Information;

    /// <summary>A logger factory that receives a copy of each entry of the components' log files.</summary>
    public ILoggerFactory? LogCopies { get; init; }

    /// <summary>The history's socket. Null: the layout's, which on Linux only root can create.</summary>
    public string? HistorySocket { get; init; }

    /// <summary>The socket at which the autoscaler asks for simulated nodes. Null: the layout's.</summary>
    public string? MachinesSocket { get; init; }

    /// <summary>True to run neither controllers nor scheduler, so that nothing acts on stored objects.</summary>
    public bool ApiServerOnly { get; init; }

    /// <summary>False runs controllers and scheduler without leases, which a stall would cost them. Only for a single server.</summary>
    public bool LeaderElection { get; init; } = true;

    /// <summary>False to skip fsync, so that data is lost if the machine crashes. For tests.</summary>
    public bool Durable { get; init; } = true;

    /// <summary>The optional components that do not run; see <see cref="Parts"/>.</summary>
    public IReadOnlyList<string> Disabled { get; init; } = [];

    /// <summary>Admission plugins to enable in addition to the default ones.</summary>
    public IReadOnlyList<string> AdmissionPlugins { get; init; } = [];

    /// <summary>APIs to switch on or off, such as <c>api/beta=true</c>.</summary>
    /// <exception cref="Base.FlagException">An entry is invalid.</exception>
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

    /// <summary>True if containers without a seccomp profile get containerd's default profile.</summary>
    public bool SeccompDefault { get; init; }

    /// <summary>True if the periodic backups also hold this machine's local-path volumes.</summary>
    public bool BackupVolumes { get; init; }

    internal BackupSettings Backup { get; init; } = BackupSettings.Usual;

    /// <summary>The S3 client for copies of backups. The program supplies it, so that no library depends on the AWS SDK.</summary>
    public Storage.Backups.BucketOpener? OpenBucket { get; init; }

    /// <summary>The address on which the components listen. Tests use the loopback.</summary>
    public string BindAddress { get; init; } = "0.0.0.0";

    /// <summary>The ports that a server needs, each with its flag, in the order in which they are checked.</summary>
    public IEnumerable<(string Flag, int Port)> Ports =>
        [("--etcd-port", EtcdPort), ("--etcd-peer-port", EtcdPeerPort), ("--secure-port", SecurePort),
            ("--hosting-port", HostingImage.Length > 0 ? HostingPort : 0), ("--registry-port", RegistryPort),
            .. HasNoNode ? [] : NodePorts];

    /// <summary>The ports that a worker node needs, each with its flag.</summary>
    public IEnumerable<(string Flag, int Port)> NodePorts => [("--kubelet-port", KubeletPort), ("--mirror-port", MirrorPort)];

    public NodeMarks Marks => new(NodeName, NodeLabels, NodeTaints);

    public bool Runs(string part) => !Disabled.Contains(part);

    public bool EnforcesPolicies => Runs("proxy") && Runs("network-policies")
        && !ComponentFlags.Any(static flag => flag is { Part: "proxy", Name: "network-policies", Value: "false" });

    /// <summary>
    /// The address at which pods reach their node's DNS server and balancer. Another CNI may use the node's whole range, so the node then
    /// has a reserved address.
    /// </summary>
    public string GatewayOf(string podRange) => Runs("cni") ? Cidr.Address(podRange, 1)
        : DualStack.HasIpv6(DualStack.Primary(podRange)) ? "fdff:ffff:ffff:ffff::fffe" : "240.255.255.254";

    /// <summary>Options for a temporary etcd and API server on free loopback ports, used to read a backup.</summary>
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
