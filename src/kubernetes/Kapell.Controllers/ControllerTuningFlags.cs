using Kapell.Base;
using Kapell.Controllers.Running;

namespace Kapell.Controllers;

/// <summary>The flags that tune single controllers: endpoints, autoscalers, evictions, volumes, quotas and garbage collection.</summary>
internal static class ControllerTuningFlags
{
    private const string Hpa = "horizontal-pod-autoscaler-";
    private const int SliceMax = 1000; // the API server refuses larger EndpointSlices
    private const int WorkersMax = 10_000;
    private static readonly ControllerOptions Usual = new();

    /// <returns>
    /// A function that applies the parsed values to options and throws <see cref="FlagException"/> if one is out of range.
    /// </returns>
    public static Func<ControllerOptions, ControllerOptions> Add(FlagSet flags)
    {
        Func<int> replication = Count(flags, "concurrent-rc-syncs", Usual.ConcurrentRcSyncs, WorkersMax,
            "Replication controllers synced at once.");
        Func<int> ephemeral = Count(flags, "concurrent-ephemeralvolume-syncs", Usual.ConcurrentEphemeralVolumeSyncs, WorkersMax,
            "Pods whose ephemeral volumes get their claims at once.");
        Func<int> taints = Count(flags, "concurrent-device-taint-eviction-syncs", Usual.ConcurrentDeviceTaintSyncs, WorkersMax,
            "Claims with tainted devices, and device taint rules, synced at once.");
        Func<int> budgets = Count(flags, "concurrent-disruption-syncs", Usual.ConcurrentDisruptionSyncs, WorkersMax,
            "Pod disruption budgets synced at once.");
        Func<int> claims = Count(flags, "concurrent-resourceclaim-syncs", Usual.ConcurrentResourceClaimSyncs, WorkersMax,
            "Resource claims created or released at once.");
        Func<int> mask = Count(flags, "node-cidr-mask-size-ipv6", Usual.NodeCidrMaskSizeIpv6, 128, "Prefix length of a node's IPv6 range.");
        Func<TimeSpan> quotas = Period(flags, "resource-quota-sync-period", Usual.QuotaSyncPeriod, "How often quota usage is recomputed.");
        FlagValue<bool> garbage = flags.Bool("enable-garbage-collector", true, "Delete objects whose owners are gone.");
        FlagValue<bool> provisions = flags.Bool("enable-dynamic-provisioning", true,
            "Ask provisioners for volumes when no existing one fits a claim.");
        Func<ControllerOptions, ControllerOptions> endpoints = AddEndpoints(flags);
        (Func<AutoscalingOptions> autoscaling, Func<EvictionRates> evictions) = (AddAutoscaling(flags), AddEvictions(flags));
        return options => endpoints(options) with
        {
            ConcurrentRcSyncs = replication(), ConcurrentEphemeralVolumeSyncs = ephemeral(), NodeCidrMaskSizeIpv6 = mask(),
            QuotaSyncPeriod = quotas(), CollectsGarbage = garbage.Value, ProvisionsVolumes = provisions.Value, Autoscaling = autoscaling(),
            Evictions = evictions(), ConcurrentDeviceTaintSyncs = taints(), ConcurrentDisruptionSyncs = budgets(),
            ConcurrentResourceClaimSyncs = claims(),
        };
    }

    private static Func<ControllerOptions, ControllerOptions> AddEndpoints(FlagSet flags)
    {
        flags.Group("Endpoints");
        Func<int> slice = Count(flags, "max-endpoints-per-slice", Usual.EndpointsPerSliceMax, SliceMax, "Endpoints in one EndpointSlice.");
        Func<int> mirrored = Count(flags, "mirroring-max-endpoints-per-subset", Usual.MirroredEndpointsMax, SliceMax,
            "Addresses of one subset of hand-written Endpoints that are mirrored to EndpointSlices.");
        Func<int> workers = Count(flags, "mirroring-concurrent-service-endpoint-syncs", Usual.ConcurrentMirroringSyncs, WorkersMax,
            "Endpoints mirrored at once.");
        FlagValue<TimeSpan> endpoints = flags.Duration("endpoint-updates-batch-period", TimeSpan.Zero,
            "How long changes of pods are collected before Endpoints are written.");
        FlagValue<TimeSpan> slices = flags.Duration("endpointslice-updates-batch-period", TimeSpan.Zero, "Batch period of EndpointSlices.");
        FlagValue<TimeSpan> mirroring = flags.Duration("mirroring-endpointslice-updates-batch-period", TimeSpan.Zero,
            "How long changes of Endpoints are collected before they are mirrored.");
        return options => options with
        {
            EndpointsPerSliceMax = slice(), MirroredEndpointsMax = mirrored(), ConcurrentMirroringSyncs = workers(),
            EndpointsBatchPeriod = endpoints.Value, EndpointSlicesBatchPeriod = slices.Value, MirroringBatchPeriod = mirroring.Value,
        };
    }

    private static Func<AutoscalingOptions> AddAutoscaling(FlagSet flags)
    {
        AutoscalingOptions usual = Usual.Autoscaling;
        flags.Group("Horizontal pod autoscalers");
        Func<int> workers = Count(flags, $"concurrent-{Hpa}syncs", usual.Workers, WorkersMax, "Autoscalers synced at once.");
        Func<TimeSpan> period = Period(flags, Hpa + "sync-period", usual.SyncPeriod, "How often each autoscaler reads its metrics.");
        FlagValue<TimeSpan> window = flags.Duration(Hpa + "downscale-stabilization", usual.DownscaleWindow,
            "Stabilization window for scaling down, unless the autoscaler's behavior sets one.");
        Func<double> tolerance = Share(flags, Hpa + "tolerance", usual.Tolerance,
            "How far a metric's ratio to its target may be from 1 before replicas change.");
        FlagValue<TimeSpan> cpu = flags.Duration(Hpa + "cpu-initialization-period", usual.CpuInitialization,
            "For so long after its start, a pod's CPU usage counts only if it was measured while the pod was ready.");
        FlagValue<TimeSpan> readiness = flags.Duration(Hpa + "initial-readiness-delay", usual.InitialReadiness,
            "A pod that became unready within this time after its start counts as never ready.");
        return () => new AutoscalingOptions
        {
            Workers = workers(), SyncPeriod = period(), DownscaleWindow = window.Value, Tolerance = tolerance(),
            CpuInitialization = cpu.Value, InitialReadiness = readiness.Value,
        };
    }

    private static Func<EvictionRates> AddEvictions(FlagSet flags)
    {
        EvictionRates usual = Usual.Evictions;
        flags.Group("Eviction from failed nodes");
        Func<double> normal = Share(flags, "node-eviction-rate", usual.Normal, "Nodes per second to evict pods from in a healthy zone.");
        Func<double> secondary = Share(flags, "secondary-node-eviction-rate", usual.Secondary,
            "Nodes per second to evict pods from in a large unhealthy zone; in a small one nothing is evicted.");
        Func<double> unhealthy = Share(flags, "unhealthy-zone-threshold", usual.UnhealthyShare,
            "A zone is unhealthy when this share of its nodes, and at least three, are not ready.");
        FlagValue<int> large = flags.Int("large-cluster-size-threshold", usual.LargeZone, "A zone with more nodes than this is large.");
        return () => new EvictionRates
        {
            Normal = normal(), Secondary = secondary(), UnhealthyShare = unhealthy(), LargeZone = large.Value,
        };
    }

    private static Func<int> Count(FlagSet flags, string name, int usual, int most, string help) =>
        Checked(flags, name, flags.Int(name, usual, help), v => v >= 1 && v <= most, $"from 1 to {most}");

    private static Func<double> Share(FlagSet flags, string name, double usual, string help) =>
        Checked(flags, name, flags.Double(name, usual, help), static v => v >= 0 && double.IsFinite(v), "0 or more");

    private static Func<TimeSpan> Period(FlagSet flags, string name, TimeSpan usual, string help) =>
        Checked(flags, name, flags.Duration(name, usual, help), static v => v > TimeSpan.Zero, "longer than 0s");

    private static Func<T> Checked<T>(FlagSet flags, string name, FlagValue<T> flag, Func<T, bool> isValid, string rule) =>
        () => isValid(flag.Value) ? flag.Value : throw new FlagException($"--{name}={flags.TextOf(name)}: give a value that is {rule}");
}
