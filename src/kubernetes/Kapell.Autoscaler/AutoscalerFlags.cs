using System.Net;
using Kapell.Autoscaler.Groups;
using Kapell.Autoscaler.ScaleDown;
using Kapell.Base;
using Kapell.Client.Election;

namespace Kapell.Autoscaler;

/// <summary>The supported subset of the flags of upstream's cluster-autoscaler.</summary>
internal sealed class AutoscalerFlags
{
    private const string External = "externalgrpc";
    private readonly FlagSet _flags = new("kapell cluster-autoscaler",
        "Adds nodes for pods that fit nowhere, and removes nodes whose pods fit elsewhere. The machines come from a provider with "
            + "upstream's\n" +
        "externalgrpc protocol, such as kapell simulated-nodes --provider-address.");
    private readonly Func<AutoscalerOptions> _options;
    private readonly Func<DrainRules> _rules;
    private readonly Func<NodeGroupBackoff> _watch;
    private readonly FlagValue<string> _config, _address;
    private readonly FlagValue<TimeSpan> _lease, _renew, _retry;

    public AutoscalerFlags()
    {
        Kubeconfig = _flags.String("kubeconfig", "", "Path of the kubeconfig for the API server.");
        _ = _flags.Choice("cloud-provider", External, [External], "Cloud provider; only upstream's gRPC protocol is supported.");
        _config = _flags.String("cloud-config", "", "File with the provider's address and, for TLS, key, cert and cacert.");
        FlagValue<string> ns = _flags.String("namespace", "kube-system", "Namespace of the status ConfigMap and the Lease.");
        FlagValue<TimeSpan> pause = _flags.Duration("scan-interval", TimeSpan.FromSeconds(10), "How often scaling is evaluated.");
        FlagValue<bool> write = _flags.Bool("write-status-configmap", true, "Write the status to a ConfigMap.");
        FlagValue<string> status = _flags.String("status-config-map-name", "cluster-autoscaler-status", "Name of the status ConfigMap.");
        _address = _flags.String("address", ":8085", "Where /metrics and /health-check are served; empty disables them.");
        (FlagValue<TimeSpan> provision, FlagValue<bool> minimum, _watch) = AddScaleUp();
        (Func<ScaleDownSettings> usual, Func<AutoscalerOptions, AutoscalerOptions> limits, FlagValue<bool> down) = AddScaleDown(provision);
        Func<RemovalSettings> removal = AddRemoval();
        _rules = AddRules();
        _flags.Group("Leader election");
        Elects = _flags.Bool("leader-elect", true, "Work only while holding the lease.");
        _lease = _flags.Duration("leader-elect-lease-duration", TimeSpan.FromSeconds(15), "Time until an unrenewed lease expires.");
        _renew = _flags.Duration("leader-elect-renew-deadline", TimeSpan.FromSeconds(10),
            "How long the leader retries renewing the lease before it stops leading.");
        _retry = _flags.Duration("leader-elect-retry-period", TimeSpan.FromSeconds(2), "Pause between attempts on the lease.");
        LeaseName = _flags.String("leader-elect-resource-name", "cluster-autoscaler", "Name of the Lease.");
        _flags.Examples.Add("kapell cluster-autoscaler --kubeconfig=/etc/kubernetes/autoscaler.conf "
            + "--cloud-config=/etc/kubernetes/machines.yaml");
        _options = () => limits(new AutoscalerOptions(pause.Value, down.Value, removal(), usual())
        {
            Namespace = ns.Value, StatusName = write.Value ? status.Value : "", EnforcesMinSize = minimum.Value,
        });
    }

    public FlagValue<string> Kubeconfig { get; }

    public FlagValue<bool> Elects { get; }

    public FlagValue<string> LeaseName { get; }

    public FlagValue<int> NodesMax { get; private set; } = null!; // set by AddScaleUp

    public FlagValue<string> Expander { get; private set; } = null!; // set by AddScaleUp

    public FlagValue<int> BusyMax { get; private set; } = null!; // set by AddScaleDown

    public bool HelpWanted => _flags.HelpWanted;

    public string Help() => _flags.Help();

    /// <exception cref="FlagException">The command line or the --cloud-config file is invalid.</exception>
    public AutoscalerSettings Parse(IReadOnlyList<string> args, bool hasProvider = false)
    {
        _flags.ParseFlagsOnly(args);
        if (!_flags.HelpWanted && !hasProvider && _config.Value.Length == 0)
        {
            throw new FlagException("--cloud-config is needed: the file that says where the machines come from");
        }

        AutoscalerOptions options = _options();
        LeaderElectionOptions election = new()
        {
            Namespace = options.Namespace, Name = LeaseName.Value, Identity = "", LeaseDuration = _lease.Value,
            RenewDeadline = _renew.Value, RetryPeriod = _retry.Value,
        };
        return new AutoscalerSettings(options, _rules(), _watch(),
            _flags.HelpWanted || hasProvider ? null : ProviderSettings.Read(_config.Value), Address(), election);
    }

    private IPEndPoint? Address()
    {
        string text = _address.Value.StartsWith(':') ? "0.0.0.0" + _address.Value : _address.Value;
        return text.Length == 0 ? null : IPEndPoint.TryParse(text, out IPEndPoint? address) && address.Port > 0 ? address
            : throw new FlagException($"--address \"{_address.Value}\": must be IP:PORT, :PORT or empty");
    }

    private (FlagValue<TimeSpan>, FlagValue<bool>, Func<NodeGroupBackoff>) AddScaleUp()
    {
        _flags.Group("Scale-up");
        Expander = _flags.Choice("expander", "least-waste", ScaleUp.Expander.Strategies,
            "Strategy for choosing the node group to scale up.");
        NodesMax = _flags.Int("max-nodes-total", 0, "Maximum number of nodes in all groups together; 0 for no limit.");
        FlagValue<bool> minimum = _flags.Bool("enforce-node-group-min-size", false, "Scale up groups that are below their minimum size.");
        FlagValue<TimeSpan> provision = _flags.Duration("max-node-provision-time", TimeSpan.FromMinutes(15),
            "How long a new node may take to register.");
        FlagValue<TimeSpan> first = _flags.Duration("initial-node-group-backoff-duration", TimeSpan.FromMinutes(5),
            "Back-off of a node group after a failed scale-up; it doubles with each failure.");
        FlagValue<TimeSpan> last = _flags.Duration("max-node-group-backoff-duration", TimeSpan.FromMinutes(30),
            "Maximum back-off of a node group.");
        FlagValue<TimeSpan> forget = _flags.Duration("node-group-backoff-reset-timeout", TimeSpan.FromHours(3),
            "Time without a failure after which a node group's back-off is reset.");
        return (provision, minimum, () => new NodeGroupBackoff(first.Value, last.Value, forget.Value));
    }

    private (Func<ScaleDownSettings>, Func<AutoscalerOptions, AutoscalerOptions>,
        FlagValue<bool>) AddScaleDown(FlagValue<TimeSpan> provision)
    {
        _flags.Group("Scale-down");
        FlagValue<bool> down = _flags.Bool("scale-down-enabled", true, "Remove unneeded nodes.");
        FlagValue<double> share = _flags.Double("scale-down-utilization-threshold", 0.5,
            "A node can be removed when its pods request less than this fraction of its CPU and memory.");
        FlagValue<TimeSpan> unneeded = _flags.Duration("scale-down-unneeded-time", TimeSpan.FromMinutes(10),
            "How long a node must be unneeded before it is removed.");
        FlagValue<TimeSpan> unready = _flags.Duration("scale-down-unready-time", TimeSpan.FromMinutes(20),
            "How long an unready node must be unneeded before it is removed.");
        FlagValue<TimeSpan> add = _flags.Duration("scale-down-delay-after-add", TimeSpan.FromMinutes(10),
            "How long scale-down is suspended after a scale-up.");
        BusyMax = _flags.Int("scale-down-non-empty-candidates-count", 30,
            "Maximum number of non-empty scale-down candidates per group in one round.");
        FlagValue<int> marks = _flags.Int("max-bulk-soft-taint-count", 10,
            "Maximum number of nodes whose deletion candidate taint changes in one round; 0 disables the taint.");
        return (() => new ScaleDownSettings(share.Value, unneeded.Value, unready.Value, provision.Value),
            o => o with { DelayAfterAdd = add.Value, MarksMax = marks.Value }, down);
    }

    private Func<RemovalSettings> AddRemoval()
    {
        FlagValue<TimeSpan> delete = _flags.Duration("scale-down-delay-after-delete", TimeSpan.Zero,
            "How long scale-down is suspended after a node was removed.");
        FlagValue<TimeSpan> failure = _flags.Duration("scale-down-delay-after-failure", TimeSpan.FromMinutes(3),
            "How long scale-down is suspended after a removal failed.");
        FlagValue<int> nodes = _flags.Int("max-scale-down-parallelism", 10, "Maximum number of nodes removed in parallel.");
        FlagValue<int> drains = _flags.Int("max-drain-parallelism", 1, "Maximum number of nodes drained in parallel.");
        FlagValue<TimeSpan> delay = _flags.Duration("node-delete-delay-after-taint", TimeSpan.FromSeconds(5),
            "Pause between tainting and removing a node, so that schedulers see the taint.");
        FlagValue<TimeSpan> eviction = _flags.Duration("max-pod-eviction-time", TimeSpan.FromMinutes(2),
            "How long a refused eviction is retried.");
        FlagValue<int> grace = _flags.Int("max-graceful-termination-sec", 600, "Maximum grace period of evicted pods, in seconds.");
        return () => new RemovalSettings(delay.Value, eviction.Value, TimeSpan.FromSeconds(grace.Value))
        {
            DelayAfterDelete = delete.Value, DelayAfterFailure = failure.Value, NodesMax = nodes.Value, DrainsMax = drains.Value,
        };
    }

    private Func<DrainRules> AddRules()
    {
        FlagValue<bool> local = _flags.Bool("skip-nodes-with-local-storage", true,
            "Never remove nodes that run pods with a hostPath or an emptyDir on disk.");
        FlagValue<bool> system = _flags.Bool("skip-nodes-with-system-pods", true,
            "Never remove nodes that run kube-system pods without a disruption budget.");
        FlagValue<bool> custom = _flags.Bool("skip-nodes-with-custom-controller-pods", true,
            "Never remove nodes that run pods of custom controllers.");
        return () => new DrainRules(local.Value, system.Value, custom.Value);
    }
}

/// <summary>The parsed command line.</summary>
/// <param name="Provider">Null if --help was given, or the caller has a provider.</param>
/// <param name="Address">Where metrics and the health check are served; null to disable them.</param>
internal sealed record AutoscalerSettings(
    AutoscalerOptions Options, DrainRules Rules, NodeGroupBackoff Watch, ProviderSettings? Provider, IPEndPoint? Address,
    LeaderElectionOptions Election);
