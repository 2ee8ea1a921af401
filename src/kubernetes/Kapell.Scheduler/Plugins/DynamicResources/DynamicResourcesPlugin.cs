using System.Collections.Concurrent;
using System.Text.Json;
using Kapell.Client;
using Kapell.Core.Devices;
using Kapell.Core.Nodes;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>
/// Dynamic resource allocation: schedules a pod to a node where its ResourceClaims, and the extended resources that devices provide, are
/// or can be allocated.
/// </summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/dynamicresources</remarks>
/// <param name="from">Null if the API server does not serve resource.k8s.io/v1.</param>
/// <param name="patience">The time limit for filtering one node; zero for no limit.</param>
/// <param name="bindingTimeout">The time limit for the binding conditions of allocated devices.</param>
internal sealed class DynamicResourcesPlugin(DeviceSources? from, KubeClient client, TimeSpan patience, TimeSpan bindingTimeout,
    TimeProvider time) : IFilterPlugin, IScorePlugin, ICyclePlugin, IReservePlugin
{
    private const int ChoicesMax = 8;
    private readonly DeviceSelectors _selectors = new();
    private readonly ExtendedResources? _resources = from is null ? null : new ExtendedResources(from.Classes);
    private readonly ClaimBinder? _binder = from is null ? null : new ClaimBinder(from, client, bindingTimeout, time);
    private readonly ConcurrentDictionary<string, PodDevices> _work = new(StringComparer.Ordinal); // by pod, until it is bound

    // The state of the current scheduling cycle.
    private readonly Dictionary<string, (IReadOnlyList<DeviceResult> Devices, ExtendedClaim? Extended)> _found = []; // by node
    private readonly List<KubeObject> _ready = [];
    private readonly List<ClaimWork> _shared = []; // claims whose allocation another pod of the PodGroup has not written yet
    private readonly List<(KubeObject Claim, IReadOnlyList<IReadOnlyList<DeviceRequest>> Requests)> _open = [];
    private (string Resource, string Class)[] _extended = [];
    private KubeObject[] _leftOver = [];
    private DeviceUsage _taken = new([]);
    private string _problem = "";

    public string Name => "DynamicResources";

    public int Weight { get; init; } = 2;

    public void Begin(PodInfo pod, IReadOnlyCollection<NodeInfo> nodes)
    {
        _found.Clear();
        _ready.Clear();
        _open.Clear();
        _shared.Clear();
        (_problem, _leftOver) = ("", []);
        _extended = pod.Requests.Scalar.Count == 0 ? [] : ExtendedOf(pod);
        IReadOnlyList<PodClaim> wanted = PodClaim.Of(pod.Object);
        if (wanted.Count + _extended.Length == 0)
        {
            return;
        }

        try
        {
            Look(pod, wanted,
                from ?? throw new DeviceException("the API server does not serve resource.k8s.io/v1, which the pod's resourceClaims need"));
        }
        catch (DeviceException e)
        {
            _problem = e.Message;
        }
    }

    public bool Minds(PodInfo pod, NodeInfo node) => false;

    public bool Concerns(PodInfo pod) => _problem.Length > 0 || _ready.Count + _shared.Count + _open.Count + _extended.Length > 0;

    public bool MayHelp(PodInfo pod, ClusterChange change) => change.Node is not null || change.IsAboutDevices;

    public FilterResult Filter(PodInfo pod, NodeInfo node)
    {
        if (_problem.Length > 0)
        {
            return FilterResult.Never(_problem);
        }

        if (_ready.Exists(c => !IsUsable(c.Status.Get("allocation"), node.Node!))
            || _shared.Exists(w => !IsUsable(w.Allocation!.Value, node.Node!)))
        {
            return FilterResult.Never("resourceclaim not available on the node");
        }

        // A device plugin's allocatable amount takes precedence over devices.
        (string, string)[] extended = Array.FindAll(_extended, e => node.Allocatable.Scalar.GetValueOrDefault(e.Resource) == 0);
        if (_open.Count + extended.Length == 0)
        {
            return FilterResult.Fits;
        }

        long began = time.GetTimestamp();
        try
        {
            DevicePools pools = new(from!, node.Node!);
            ExtendedClaim? own = extended.Length == 0 ? null : new ExtendedClaim(pod.Object, extended);
            DeviceAllocator allocator = new(pools, _taken, _selectors,
                () => patience > TimeSpan.Zero && time.GetElapsedTime(began) > patience);
            if (allocator.Find(own is null ? _open : [.. _open, (own.Draft, RequestsOf(own.Draft))]) is { } found)
            {
                _found[node.Name] = (found, own);
                return FilterResult.Fits;
            }

            return FilterResult.Never("cannot allocate all claims");
        }
        catch (DeviceException e)
        {
            return FilterResult.Never(e.Message);
        }
    }

    public bool BeginScore(PodInfo pod, IReadOnlyList<NodeInfo> fitting) => _found.Count > 0;

    /// <summary>Prefers nodes that satisfy earlier subrequests of firstAvailable.</summary>
    public long Score(PodInfo pod, NodeInfo node) => (_found.GetValueOrDefault(node.Name).Devices ?? [])
        .Select(static r => r.Request).Distinct().Where(static r => r.Name.Contains('/', StringComparison.Ordinal))
        .Sum(static r => ChoicesMax - r.Place);

    public void Normalize(Span<long> scores) => Scores.ScaleToMax(scores, reverse: false);

    public void Reserve(PodInfo pod, string node)
    {
        (IReadOnlyList<DeviceResult>? devices, ExtendedClaim? extended) = _found.GetValueOrDefault(node);
        if (devices is null && _ready.Count + _shared.Count + _leftOver.Length == 0)
        {
            return;
        }

        ClaimWork[] allocated = [.. _shared, .. (devices ?? []).GroupBy(static r => r.Claim)
            .Select(c => new ClaimWork(c.Key, KubeObject.From(Allocation.Of(c.Key, [.. c], node, time.GetUtcNow())).Root))];
        Array.ForEach(allocated, w => from!.Reservations.Add(w.Claim.Uid, w.Allocation!.Value));
        _work[pod.Uid] = new PodDevices([.. _ready.Select(static c => new ClaimWork(c, null)), .. allocated], extended, _leftOver);
    }

    public bool HasWork(PodInfo pod) => _work.ContainsKey(pod.Uid);

    public Task PrepareAsync(PodInfo pod, string node, CancellationToken stopping) =>
        _work.TryRemove(pod.Uid, out PodDevices? work) ? _binder!.BindAsync(pod.Object, work, stopping) : Task.CompletedTask;

    public void Release(PodInfo pod)
    {
        // Persisted allocations stay: the pod is retried on nodes with those devices, or the claim controller frees them when it ends.
        if (_work.TryRemove(pod.Uid, out PodDevices? work))
        {
            _binder!.Release(work);
        }
    }

    private (string Resource, string Class)[] ExtendedOf(PodInfo pod) =>
        [.. pod.Requests.Scalar.Where(static r => r.Value > 0).OrderBy(static r => r.Key, StringComparer.Ordinal)
            .Select(r => (r.Key, Class: _resources?.ClassOf(r.Key)?.Name ?? "")).Where(static r => r.Class.Length > 0)];

    private IReadOnlyList<IReadOnlyList<DeviceRequest>> RequestsOf(KubeObject claim) =>
        DeviceRequest.Of(claim, name => from!.Classes.Get(new ObjectKey("", name)));

    private void Look(PodInfo info, IReadOnlyList<PodClaim> wanted, DeviceSources sources)
    {
        KubeObject pod = info.Object;
        IReadOnlyDictionary<string, JsonElement> unseen = sources.Reservations.Unseen(sources.Claims);
        foreach (PodClaim one in wanted.Where(static c => c.Claim != ""))
        {
            KubeObject claim = one.Claim is null
                ? throw new DeviceException($"waiting for the claim of \"{one.Name}\" to be made from its template")
                : sources.Claims.Get(new ObjectKey(pod.Namespace, one.Claim))
                    ?? throw new DeviceException($"resourceclaim \"{one.Claim}\" not found");
            if (claim.IsDeleting)
            {
                throw new DeviceException($"resourceclaim \"{one.Claim}\" is being deleted");
            }

            if (one.Template.Length > 0 && !claim.Metadata.Items("ownerReferences").Any(r => r.Text("uid") == pod.Uid))
            {
                throw new DeviceException($"resourceclaim \"{one.Claim}\" was not created for the pod");
            }

            if (claim.Status.Has("allocation"))
            {
                _ready.Add(claim);
            }
            else if (unseen.TryGetValue(claim.Uid, out JsonElement allocation))
            {
                // The pods of a gang are placed before any of them is bound, so they cannot wait for each other's allocation.
                _shared.Add(info.Group is not null ? new ClaimWork(claim, allocation)
                    : throw new DeviceException($"resourceclaim \"{one.Claim}\" is getting its devices for another pod"));
            }
            else if (_open.TrueForAll(o => o.Claim != claim))
            {
                _open.Add((claim, RequestsOf(claim)));
            }
        }

        if (_open.Count + _extended.Length > 0)
        {
            DevicePools.Index(sources);
            IReadOnlyList<KubeObject> claims = sources.Claims.List();
            _leftOver = _extended.Length == 0 ? []
                : [.. claims.Where(c => c.Namespace == pod.Namespace && ExtendedClaim.OwnerOf(c) == pod.Uid)];

            // The cache can show an allocation before its reservation ends, and shares of a device must not count twice.
            IEnumerable<KubeObject> others = claims.Except(_leftOver).Where(c => !unseen.ContainsKey(ExtendedClaim.OwnerOf(c) ?? c.Uid));
            _taken = new DeviceUsage(unseen.Values.Concat(others.Select(static c => c.Status.Get("allocation"))));
        }
    }

    private static bool IsUsable(JsonElement allocation, KubeObject node) =>
        !allocation.Has("nodeSelector")
            || allocation.Get("nodeSelector").Items("nodeSelectorTerms").Any(t => NodeSelectorTerm.From(t).Matches(node));
}
