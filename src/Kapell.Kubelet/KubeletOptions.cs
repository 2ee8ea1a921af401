using Kapell.Client.Certificates;
using Kapell.Kubelet.Model;

namespace Kapell.Kubelet;

/// <summary>What the flags ask for, read once.</summary>
internal sealed record KubeletOptions
{
    public const int UsualHealthPort = 10248;

    public required string NodeName { get; init; }

    public IReadOnlyList<string> NodeIps { get; init; } = [];

    public required string RootDir { get; init; }

    public required string PodLogsDir { get; init; }

    /// <summary>A link for each container's log, by its id, as log collectors look for them; empty: none.</summary>
    public string ContainerLinksDir { get; init; } = "";

    public required string RuntimeEndpoint { get; init; }

    public string CgroupRoot { get; init; } = "";

    public IReadOnlyList<string> ClusterDns { get; init; } = [];

    public string ClusterDomain { get; init; } = "cluster.local";

    public string ResolvConf { get; init; } = "/etc/resolv.conf";

    public string Address { get; init; } = "0.0.0.0";

    public int Port { get; init; } = 10250;

    public int MaxPods { get; init; } = 110;

    /// <summary>Processes and threads that one pod may have; below 1: as many as the machine.</summary>
    public long PodPidsMax { get; init; } = -1;

    /// <summary>Containers that name no seccomp profile get the runtime's, instead of none.</summary>
    public bool SeccompDefault { get; init; }

    /// <summary>exec, attach and port-forward end when nothing was sent for so long; 0: never.</summary>
    public TimeSpan StreamIdleMax { get; init; } = TimeSpan.FromHours(4);

    public string TlsCertFile { get; init; } = "";

    public string TlsKeyFile { get; init; } = "";

    public string ClientCaFile { get; init; } = "";

    /// <summary>Versions and ciphers for clients.</summary>
    public ServerTlsRules Tls { get; init; } = ServerTlsRules.Usual;

    public bool AnonymousAuth { get; init; }

    public string AuthorizationMode { get; init; } = "Webhook";

    public bool RegisterNode { get; init; } = true;

    public IReadOnlyDictionary<string, string> NodeLabels { get; init; } = new Dictionary<string, string>();

    public IReadOnlyList<(string Key, string Value, string Effect)> Taints { get; init; } = [];

    public IReadOnlyDictionary<string, decimal> Reserved { get; init; } = new Dictionary<string, decimal>();

    /// <summary>The cgroup of all pods is limited to what is not reserved.</summary>
    public bool LimitsPods { get; init; } = true;

    public IReadOnlyList<ReservedCgroup> ReservedCgroups { get; init; } = [];

    /// <summary>Cgroups are slices of systemd.</summary>
    public bool SystemdCgroups { get; init; }

    /// <summary>CPU limits are enforced.</summary>
    public bool CpuQuota { get; init; } = true;

    public EvictionSettings Eviction { get; init; } = new();

    public GarbageSettings Garbage { get; init; } = new();

    public AllocationSettings Allocation { get; init; } = new();

    /// <summary>Lowest priority first; empty: the kubelet does not delay a shutdown.</summary>
    public IReadOnlyList<ShutdownStage> ShutdownStages { get; init; } = [];

    public ApiAccess Api { get; init; } = new();

    public string ProviderId { get; init; } = "";

    /// <summary>A cloud controller manager initializes the node and owns its addresses.</summary>
    public bool HasCloudController { get; init; }

    /// <summary><c>--node-ip</c> as it was given, for a cloud controller manager.</summary>
    public string NodeIpFlag { get; init; } = "";

    public TimeSpan StatusEvery { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>How often a status is sent that has not changed.</summary>
    public TimeSpan ReportEvery { get; init; } = TimeSpan.FromMinutes(5);

    public int StatusImagesMax { get; init; } = 50;

    /// <summary>Empty: the runtime's socket serves images too.</summary>
    public string ImageEndpoint { get; init; } = "";

    public TimeSpan RuntimeTimeout { get; init; } = TimeSpan.FromMinutes(2);

    public string LockFile { get; init; } = "";

    public bool RefusesSwap { get; init; }

    public bool RefusesCgroupV1 { get; init; }

    public bool ChecksKernel { get; init; }

    /// <summary>Null: the process keeps its score.</summary>
    public int? OomScore { get; init; }

    /// <summary>0: no limit but <see cref="MaxPods"/>.</summary>
    public int PodsPerCore { get; init; }

    public TimeSpan SyncEvery { get; init; } = TimeSpan.FromMinutes(1);

    public TimeSpan RestartBackOffMax { get; init; } = TimeSpan.FromMinutes(5);

    public TimeSpan ContainerLogsEvery { get; init; } = TimeSpan.FromSeconds(10);

    public string CredentialProviderConfig { get; init; } = "";

    public string CredentialProviderDir { get; init; } = "";

    public bool Serves { get; init; } = true;

    public bool ServesDebugging { get; init; } = true;

    public bool AcceptsTokens { get; init; } = true;

    public bool RotatesServerCertificate { get; init; }

    /// <summary>0: none.</summary>
    public int ReadOnlyPort { get; init; }

    public string HealthAddress { get; init; } = "127.0.0.1";

    /// <summary>0: none. Null: the usual one on a real machine and none on a simulated one, of which a process may have many.</summary>
    public int? HealthPort { get; init; }

    public IReadOnlyList<string> AllowedUnsafeSysctls { get; init; } = [];

    public string StaticPodDir { get; init; } = "";

    public string InfraImage { get; init; } = "";

    public TimeSpan LeaseInterval { get; init; } = TimeSpan.FromSeconds(10);

    public long ContainerLogBytesMax { get; init; } = 10 * 1024 * 1024;

    public int ContainerLogFilesMax { get; init; } = 5;

    public int RegistryPullMax { get; init; } = 4;

    /// <summary>Folders with descriptions of devices (Container Device Interface).</summary>
    public IReadOnlyList<string> DeviceDescriptions { get; init; } = ["/etc/cdi", "/var/run/cdi"];

    /// <summary>A folder for each pod, by uid.</summary>
    public string PodsDir => Path.Combine(RootDir, "pods");

    /// <summary>The same for what must not reach the disk.</summary>
    public string MemoryDir => Path.Combine(RootDir, "memory");

    public string PodDir(string uid) => Path.Combine(PodsDir, uid);

    /// <summary>Upstream's name of a pod's log folder. // Kubernetes: kuberuntime BuildPodLogsDirectory</summary>
    public string PodLogDir(string ns, string name, string uid) => Path.Combine(PodLogsDir, $"{ns}_{name}_{uid}");

    public TimeSpan KeepTokens { get; init; } = TimeSpan.FromMinutes(2);

    public TimeSpan KeepAllowed { get; init; } = TimeSpan.FromMinutes(5);

    public TimeSpan KeepDenied { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>The version that the node's status names.</summary>
    public string Version { get; init; } = Client.KubernetesVersion.Reported;
}
