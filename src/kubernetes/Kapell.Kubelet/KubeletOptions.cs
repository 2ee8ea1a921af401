using Kapell.Client.Certificates;
using Kapell.Kubelet.Model;

namespace Kapell.Kubelet;

/// <summary>The kubelet's settings, parsed once from flags and configuration files.</summary>
internal sealed record KubeletOptions
{
    public const int UsualHealthPort = 10248;

    public required string NodeName { get; init; }

    public IReadOnlyList<string> NodeIps { get; init; } = [];

    public required string RootDir { get; init; }

    public required string PodLogsDir { get; init; }

    /// <summary>The folder of per-container log symlinks that log collectors read; empty to create none.</summary>
    public string ContainerLinksDir { get; init; } = "";

    public required string RuntimeEndpoint { get; init; }

    public string CgroupRoot { get; init; } = "";

    public IReadOnlyList<string> ClusterDns { get; init; } = [];

    public string ClusterDomain { get; init; } = "cluster.local";

    public string ResolvConf { get; init; } = "/etc/resolv.conf";

    public string Address { get; init; } = "0.0.0.0";

    public int Port { get; init; } = 10250;

    public int MaxPods { get; init; } = 110;

    /// <summary>The PID limit of each pod (processes and threads); below 1 for no limit.</summary>
    public long PodPidsMax { get; init; } = -1;

    /// <summary>True if containers without a seccomp profile get RuntimeDefault instead of Unconfined.</summary>
    public bool SeccompDefault { get; init; }

    /// <summary>The idle timeout of exec, attach and port-forward streams; 0 for none.</summary>
    public TimeSpan StreamIdleMax { get; init; } = TimeSpan.FromHours(4);

    public string TlsCertFile { get; init; } = "";

    public string TlsKeyFile { get; init; } = "";

    public string ClientCaFile { get; init; } = "";

    /// <summary>The TLS versions and cipher suites that the server accepts.</summary>
    public ServerTlsRules Tls { get; init; } = ServerTlsRules.Usual;

    public bool AnonymousAuth { get; init; }

    public string AuthorizationMode { get; init; } = "Webhook";

    public bool RegisterNode { get; init; } = true;

    public IReadOnlyDictionary<string, string> NodeLabels { get; init; } = new Dictionary<string, string>();

    public IReadOnlyList<(string Key, string Value, string Effect)> Taints { get; init; } = [];

    public IReadOnlyDictionary<string, decimal> Reserved { get; init; } = new Dictionary<string, decimal>();

    /// <summary>True if the <c>kubepods</c> cgroup is limited to the node's capacity minus its reserved resources.</summary>
    public bool LimitsPods { get; init; } = true;

    public IReadOnlyList<ReservedCgroup> ReservedCgroups { get; init; } = [];

    /// <summary>True for the systemd cgroup driver, false for cgroupfs.</summary>
    public bool SystemdCgroups { get; init; }

    /// <summary>True if CPU limits are enforced with a CFS quota.</summary>
    public bool CpuQuota { get; init; } = true;

    /// <summary>True if an OOM kill on cgroup v2 takes one process instead of the whole container.</summary>
    public bool OomKillsOneProcess { get; init; }

    /// <summary>The files of Docker's format with the node's registry credentials. The first that exists counts.</summary>
    public IReadOnlyList<string> RegistryAuthFiles { get; init; } = [];

    /// <summary>The folder of this node's local-path volumes; empty if the path in each volume counts.</summary>
    public string LocalPathDir { get; init; } = "";

    /// <summary>The TCP ports of the node's own servers, whose traffic a pod's <c>hostPort</c> would take.</summary>
    public IReadOnlyList<string> ReservedHostPorts { get; init; } = [];

    public IReadOnlyList<HostPathMapping> HostPathMap { get; init; } = [];

    public EvictionSettings Eviction { get; init; } = new();

    public GarbageSettings Garbage { get; init; } = new();

    public AllocationSettings Allocation { get; init; } = new();

    /// <summary>The stages of a graceful node shutdown, lowest priority first; empty if the feature is off.</summary>
    public IReadOnlyList<ShutdownStage> ShutdownStages { get; init; } = [];

    public ApiAccess Api { get; init; } = new();

    public string ProviderId { get; init; } = "";

    /// <summary>A cloud controller manager initializes the node and owns its addresses.</summary>
    public bool HasCloudController { get; init; }

    /// <summary><c>--node-ip</c> as it was given, for a cloud controller manager.</summary>
    public string NodeIpFlag { get; init; } = "";

    public TimeSpan StatusEvery { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>How often an unchanged node status is sent.</summary>
    public TimeSpan ReportEvery { get; init; } = TimeSpan.FromMinutes(5);

    public int StatusImagesMax { get; init; } = 50;

    /// <summary>The CRI image service's socket; empty to use the runtime's.</summary>
    public string ImageEndpoint { get; init; } = "";

    public TimeSpan RuntimeTimeout { get; init; } = TimeSpan.FromMinutes(2);

    public string LockFile { get; init; } = "";

    public bool RefusesSwap { get; init; }

    public bool RefusesCgroupV1 { get; init; }

    public bool ChecksKernel { get; init; }

    /// <summary>The kubelet's own oom_score_adj; null to leave it unchanged.</summary>
    public int? OomScore { get; init; }

    /// <summary>The maximum number of pods per CPU; 0 if only <see cref="MaxPods"/> applies.</summary>
    public int PodsPerCore { get; init; }

    /// <summary>How many quick relists follow the start of an init container. A simulated node saves their CPU time.</summary>
    public int QuickRelists { get; init; }

    public TimeSpan SyncEvery { get; init; } = TimeSpan.FromMinutes(1);

    public TimeSpan RestartBackOffMax { get; init; } = TimeSpan.FromMinutes(5);

    public TimeSpan ContainerLogsEvery { get; init; } = TimeSpan.FromSeconds(10);

    public string CredentialProviderConfig { get; init; } = "";

    public string CredentialProviderDir { get; init; } = "";

    public bool Serves { get; init; } = true;

    public bool ServesDebugging { get; init; } = true;

    public bool AcceptsTokens { get; init; } = true;

    public bool RotatesServerCertificate { get; init; }

    /// <summary>The unauthenticated read-only port; 0 disables it.</summary>
    public int ReadOnlyPort { get; init; }

    public string HealthAddress { get; init; } = "127.0.0.1";

    /// <summary>
    /// The /healthz port; 0 disables it. Null means the default port on a real machine and none on a simulated node, because one process
    /// may run many of those.
    /// </summary>
    public int? HealthPort { get; init; }

    public IReadOnlyList<string> AllowedUnsafeSysctls { get; init; } = [];

    /// <summary>The size of the user namespace of each pod with <c>hostUsers: false</c>.</summary>
    public long IdsPerPod { get; init; } = 65536;

    /// <summary>The file whose entry for the user <c>kubelet</c>, if any, limits the host IDs of user namespaces.</summary>
    public string SubordinateUids { get; init; } = "/etc/subuid";

    /// <summary>The OTLP collector for traces; null if tracing is off.</summary>
    public Uri? TraceCollector { get; init; }

    public int TracesPerMillion { get; init; }

    public string StaticPodDir { get; init; } = "";

    public string InfraImage { get; init; } = "";

    public TimeSpan LeaseInterval { get; init; } = TimeSpan.FromSeconds(10);

    public long ContainerLogBytesMax { get; init; } = 10 * 1024 * 1024;

    public int ContainerLogFilesMax { get; init; } = 5;

    public int RegistryPullMax { get; init; } = 4;

    /// <summary>False lets every pod use an image that came to the node with another namespace's pull Secret.</summary>
    public bool VerifiesPulls { get; init; } = true;

    /// <summary>The folders with Container Device Interface (CDI) spec files.</summary>
    public IReadOnlyList<string> DeviceDescriptions { get; init; } = ["/etc/cdi", "/var/run/cdi"];

    /// <summary>The parent of the per-pod folders, which are named by pod UID.</summary>
    public string PodsDir => Path.Combine(RootDir, "pods");

    /// <summary>Like <see cref="PodsDir"/>, but on tmpfs, for data that must not be written to disk.</summary>
    public string MemoryDir => Path.Combine(RootDir, "memory");

    public string PodDir(string uid) => Path.Combine(PodsDir, uid);

    public string EmptyDir(string uid, string volume) => Path.Combine(PodDir(uid), "volumes", "kubernetes.io~empty-dir", volume);

    /// <summary>A pod's log folder, named as upstream names it.</summary>
    /// <remarks>Kubernetes: pkg/kubelet/kuberuntime BuildPodLogsDirectory</remarks>
    public string PodLogDir(string ns, string name, string uid) => Path.Combine(PodLogsDir, $"{ns}_{name}_{uid}");

    public TimeSpan KeepTokens { get; init; } = TimeSpan.FromMinutes(2);

    public TimeSpan KeepAllowed { get; init; } = TimeSpan.FromMinutes(5);

    public TimeSpan KeepDenied { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>The kubeletVersion reported in the node's status.</summary>
    public string Version { get; init; } = Client.KubernetesVersion.Reported;
}
