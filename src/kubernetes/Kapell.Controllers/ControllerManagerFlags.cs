using System.Net;
using Kapell.Base;
using Kapell.Component.Ports;
using Kapell.Component.Settings;
using Kapell.Controllers.Running;

namespace Kapell.Controllers;

/// <summary>The flags of kube-controller-manager, under upstream's names and defaults.</summary>
internal sealed class ControllerManagerFlags
{
    private readonly FlagValue<int> _deployments, _replicaSets, _daemonSets, _statefulSets, _cronJobs, _jobs, _namespaces, _endpoints,
        _slices, _gc, _ttl, _tokens, _maskSize, _podGc;
    private readonly FlagValue<bool> _allocateCidrs;
    private readonly FlagValue<string> _clusterCidr, _serviceCidr, _rootCaFile, _privateKeyFile;
    private readonly FlagValue<TimeSpan> _monitorPeriod, _monitorGrace, _failover, _startupGrace;
    private readonly Func<ControllerOptions, ControllerOptions> _tuning;
    private readonly SigningFlags _signing;

    public ControllerManagerFlags()
    {
        Set = new FlagSet("kube-controller-manager",
            "The controllers of a Kubernetes cluster in one program; one instance leads at a time.");
        Connection = new ConnectionFlags(Set, burst: 30);
        Controllers = Set.List("controllers", ["*"],
            "Controllers to enable: '*' all but bootstrapsigner, tokencleaner and kubelet-serving-approver, 'foo' on, '-foo' off.");
        _serviceCidr = Set.String("service-cluster-ip-range", "", "The one or two ranges of service addresses.");

        Port = new SecurePortFlags(Set, 10257);
        Set.Group("Leader election");
        LeaderElect = Set.Bool("leader-elect", true, "Become the leader before working.");
        LeaderElectIdentity = Set.String("leader-elect-identity", "",
            "Holder identity in the Lease; empty for host name and a random suffix. A fixed one regains its lease at once after a crash.");
        Set.Choice("leader-elect-resource-lock", "leases", ["leases"], "The kind of lock; only leases exist.");
        LeaseName = Set.String("leader-elect-resource-name", "kube-controller-manager", "Name of the lease.");
        LeaseNamespace = Set.String("leader-elect-resource-namespace", "kube-system", "Namespace of the lease.");
        LeaseDuration = Set.Duration("leader-elect-lease-duration", TimeSpan.FromSeconds(15), "Time until an unrenewed lease expires.");
        RenewDeadline = Set.Duration("leader-elect-renew-deadline", TimeSpan.FromSeconds(10),
            "How long the leader retries renewing the lease before it stops leading.");
        RetryPeriod = Set.Duration("leader-elect-retry-period", TimeSpan.FromSeconds(2), "Pause between attempts on the lease.");

        Set.Group("Controllers");
        _deployments = Set.Int("concurrent-deployment-syncs", 5, "Deployments synced at once.");
        _replicaSets = Set.Int("concurrent-replicaset-syncs", 5, "Replica sets synced at once.");
        _daemonSets = Set.Int("concurrent-daemonset-syncs", 2, "Daemon sets synced at once.");
        _statefulSets = Set.Int("concurrent-statefulset-syncs", 5, "Stateful sets synced at once.");
        _cronJobs = Set.Int("concurrent-cron-job-syncs", 5, "Cron jobs synced at once.");
        _jobs = Set.Int("concurrent-job-syncs", 5, "Jobs synced at once.");
        _namespaces = Set.Int("concurrent-namespace-syncs", 10, "Namespaces synced at once.");
        _endpoints = Set.Int("concurrent-endpoint-syncs", 5, "Endpoints synced at once.");
        _slices = Set.Int("concurrent-service-endpoint-syncs", 5, "Services whose endpoint slices are synced at once.");
        _gc = Set.Int("concurrent-gc-syncs", 20, "Garbage collector workers.");
        _ttl = Set.Int("concurrent-ttl-after-finished-syncs", 5, "TTL-after-finished workers.");
        _tokens = Set.Int("concurrent-serviceaccount-token-syncs", 5, "Service account token secrets synced at once.");
        _podGc = Set.Int("terminated-pod-gc-threshold", 12500, "Terminated pods kept before the oldest are deleted; 0 keeps all.");
        _monitorPeriod = Set.Duration("node-monitor-period", TimeSpan.FromSeconds(5), "How often node health is checked.");
        _monitorGrace = Set.Duration("node-monitor-grace-period", TimeSpan.FromSeconds(50),
            "How long a node may miss heartbeats before it is marked unhealthy.");
        _failover = Set.Duration("failover-after", TimeSpan.Zero,
            "Evict pods with the default toleration of 300 s this long after their node has failed; 0 is off. Not a flag of upstream.");
        _startupGrace = Set.Duration("node-startup-grace-period", TimeSpan.FromMinutes(1), "Grace period for a node that never reported.");
        _allocateCidrs = Set.Bool("allocate-node-cidrs", false, "Give each node a range of --cluster-cidr for its pods.");
        _clusterCidr = Set.String("cluster-cidr", "", "The range of pod addresses, or one of each IP family.");
        _maskSize = Set.Int("node-cidr-mask-size", 24, "Prefix length of a node's IPv4 range; also --node-cidr-mask-size-ipv4.");
        Set.Alias("node-cidr-mask-size-ipv4", "node-cidr-mask-size");
        _rootCaFile = Set.String("root-ca-file", "", "CA certificate published to every namespace as kube-root-ca.crt.");
        _privateKeyFile = Set.String("service-account-private-key-file", "",
            "Private RSA or ECDSA key that signs service account token secrets.");
        ServiceAccountCredentials = Set.Bool("use-service-account-credentials", false,
            "Use a service account of its own for each controller.");
        _tuning = ControllerTuningFlags.Add(Set);
        _signing = new SigningFlags(Set);
        Common = new CommonFlags(Set, isControlPlane: true);
        UnusedControllerFlags.Add(Set);
        Set.Examples.Add("kube-controller-manager --kubeconfig=controller-manager.kubeconfig --root-ca-file=ca.crt");
    }

    public FlagSet Set { get; }

    public SecurePortFlags Port { get; }

    public ConnectionFlags Connection { get; }

    public CommonFlags Common { get; }

    public FlagValue<IReadOnlyList<string>> Controllers { get; }

    public FlagValue<bool> ServiceAccountCredentials { get; }

    public FlagValue<bool> LeaderElect { get; }

    public FlagValue<string> LeaderElectIdentity { get; }

    public FlagValue<string> LeaseName { get; }

    public FlagValue<string> LeaseNamespace { get; }

    public FlagValue<TimeSpan> LeaseDuration { get; }

    public FlagValue<TimeSpan> RenewDeadline { get; }

    public FlagValue<TimeSpan> RetryPeriod { get; }

    /// <summary>Validates the flags and their combinations.</summary>
    public void Check()
    {
        if (Connection.Kubeconfig.Value.Length == 0 && !Connection.NeedsNoKubeconfig)
        {
            throw new FlagException("--kubeconfig is required: name the kubeconfig file with the API server's address and credentials");
        }

        if (Set.Arguments.Count > 0)
        {
            throw new FlagException($"unknown argument \"{Set.Arguments[0]}\"");
        }

        ControllerRegistry.Check(Controllers.Value);
        UnusedControllerFlags.Check(Set);
        _ = _tuning(new ControllerOptions());
        _signing.Check();
        if (Controllers.Value.Contains(Certificates.KubeletServingApprover.ControllerName)
            && (ServiceCidrs().Length == 0 || ServiceCidrs().Contains(null)))
        {
            throw new FlagException(
                $"--service-cluster-ip-range must be one or two ranges, such as 10.96.0.0/12, for "
                + $"{Certificates.KubeletServingApprover.ControllerName}: "
                + "no node gets a certificate for an address of a service");
        }

        if (_allocateCidrs.Value && _clusterCidr.Value.Length == 0)
        {
            throw new FlagException("--cluster-cidr is required when --allocate-node-cidrs is set");
        }

        if (LeaseDuration.Value <= RenewDeadline.Value || RenewDeadline.Value <= RetryPeriod.Value * 1.2)
        {
            throw new FlagException(
                "leader election: lease-duration must be longer than renew-deadline, and that longer than 1.2 times retry-period");
        }
    }

    public ControllerOptions Options() => _tuning(new ControllerOptions
    {
        ConcurrentDeploymentSyncs = _deployments.Value, ConcurrentReplicaSetSyncs = _replicaSets.Value,
        ConcurrentDaemonSetSyncs = _daemonSets.Value,
        ConcurrentStatefulSetSyncs = _statefulSets.Value, ConcurrentCronJobSyncs = _cronJobs.Value,
        ConcurrentJobSyncs = _jobs.Value, ConcurrentNamespaceSyncs = _namespaces.Value, ConcurrentEndpointSyncs = _endpoints.Value,
        ConcurrentServiceEndpointSyncs = _slices.Value, ConcurrentGcSyncs = _gc.Value, ConcurrentTtlAfterFinishedSyncs = _ttl.Value,
        ConcurrentServiceAccountTokenSyncs = _tokens.Value, TerminatedPodGcThreshold = _podGc.Value,
        NodeMonitorPeriod = _monitorPeriod.Value, FailoverAfter = _failover.Value > TimeSpan.Zero ? _failover.Value : null,
        NodeMonitorGracePeriod = _monitorGrace.Value, NodeStartupGracePeriod = _startupGrace.Value,
        AllocateNodeCidrs = _allocateCidrs.Value,
        ServiceCidrs = [.. ServiceCidrs().OfType<IPNetwork>()], ClusterCidr = _clusterCidr.Value, NodeCidrMaskSize = _maskSize.Value,
        TokenSigner = _privateKeyFile.Value.Length > 0 ? TokenSigner.Load(_privateKeyFile.Value) : null,
        Signers = _signing.Signers(),
        RootCa = _rootCaFile.Value.Length > 0 ? File.ReadAllText(_rootCaFile.Value) : "",
    });

    /// <summary>Parses --service-cluster-ip-range. An invalid CIDR yields a null entry.</summary>
    private IPNetwork?[] ServiceCidrs() =>
        [.. _serviceCidr.Value.Split(',', StringSplitOptions.RemoveEmptyEntries)
            .Select(static r => IPNetwork.TryParse(r, out IPNetwork range) ? range : (IPNetwork?)null)];
}
