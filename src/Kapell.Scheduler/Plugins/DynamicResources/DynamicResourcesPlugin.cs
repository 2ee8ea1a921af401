using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Core.Devices;
using Kapell.Core.Nodes;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>Dynamic resource allocation: schedules a pod to a node where its ResourceClaims are or can be allocated.</summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/dynamicresources</remarks>
/// <param name="from">Null if the API server does not serve resource.k8s.io/v1.</param>
/// <param name="patience">The time limit for filtering one node; zero for no limit.</param>
internal sealed class DynamicResourcesPlugin(DeviceSources? from, KubeClient client, TimeSpan patience, TimeProvider time)
    : IFilterPlugin, IScorePlugin, ICyclePlugin, IReservePlugin
{
    private const string ByNode = "node";
    private const int ChoicesMax = 8;
    private readonly DeviceSelectors _selectors = new();
    private readonly ClaimWriter _writer = new(client);
    private readonly ConcurrentDictionary<string, Work[]> _work = new(StringComparer.Ordinal); // by pod, until it is bound
    private readonly Dictionary<string, IReadOnlyList<DeviceResult>> _found = new(StringComparer.Ordinal); // by node
    private readonly List<KubeObject> _ready = [];
    private readonly List<(KubeObject Claim, IReadOnlyList<IReadOnlyList<DeviceRequest>> Requests)> _open = [];
    private HashSet<DeviceId> _taken = [];
    private string _problem = "";

    public string Name => "DynamicResources";

    public int Weight { get; init; } = 2;

    public void Begin(PodInfo pod, IReadOnlyCollection<NodeInfo> nodes)
    {
        _found.Clear();
        _ready.Clear();
        _open.Clear();
        _problem = "";
        IReadOnlyList<PodClaim> wanted = PodClaim.Of(pod.Object);
        if (wanted.Count == 0)
        {
            return;
        }

        try
        {
            Look(pod.Object, wanted,
                from ?? throw new DeviceException("the API server does not serve resource.k8s.io/v1, which the pod's resourceClaims need"));
        }
        catch (DeviceException e)
        {
            _problem = e.Message;
        }
    }

    public bool Minds(PodInfo pod, NodeInfo node) => false;

    public bool Concerns(PodInfo pod) => _problem.Length > 0 || _ready.Count + _open.Count > 0;

    public bool MayHelp(PodInfo pod, ClusterChange change) => change.Node is not null || change.IsAboutDevices;

    public FilterResult Filter(PodInfo pod, NodeInfo node)
    {
        if (_problem.Length > 0)
        {
            return FilterResult.Never(_problem);
        }

        if (_ready.Exists(c => !IsUsable(c.Status.Get("allocation"), node.Node!)))
        {
            return FilterResult.Never("resourceclaim not available on the node");
        }

        if (_open.Count == 0)
        {
            return FilterResult.Fits;
        }

        long began = time.GetTimestamp();
        try
        {
            DevicePools pools = new([.. from!.Slices.Store.ByIndex(ByNode, node.Name), .. from.Slices.Store.ByIndex(ByNode, "")],
                node.Node!);
            DeviceAllocator allocator = new(pools, _taken, _selectors,
                () => patience > TimeSpan.Zero && time.GetElapsedTime(began) > patience);
            if (allocator.Find(_open) is { } found)
            {
                _found[node.Name] = found;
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
    public long Score(PodInfo pod, NodeInfo node) => _found.TryGetValue(node.Name, out IReadOnlyList<DeviceResult>? found)
        ? found.Select(static r => r.Request).Distinct().Where(static r => r.Name.Contains('/', StringComparison.Ordinal))
            .Sum(static r => ChoicesMax - r.Place) : 0;

    public void Normalize(Span<long> scores) => Scores.ScaleToMax(scores, reverse: false);

    public void Reserve(PodInfo pod, string node)
    {
        if (_ready.Count + _open.Count == 0)
        {
            return;
        }

        List<Work> work = [.. _ready.Select(static c => new Work(c, null))];
        foreach (IGrouping<KubeObject, DeviceResult> claim in (_open.Count > 0 ? _found[node] : []).GroupBy(static r => r.Claim))
        {
            from!.Reservations.Add(claim.Key, [.. claim.Select(static r => r.Device.Id)]);
            work.Add(new Work(claim.Key, Allocation.Of(claim.Key, [.. claim])));
        }

        _work[pod.Uid] = [.. work];
    }

    public bool HasWork(PodInfo pod) => _work.ContainsKey(pod.Uid);

    public async Task PrepareAsync(PodInfo pod, string node, CancellationToken stopping)
    {
        if (_work.TryRemove(pod.Uid, out Work[]? work))
        {
            try
            {
                foreach ((KubeObject claim, JsonObject? allocation) in work)
                {
                    from!.Reservations.Written(claim.Uid, await _writer.WriteAsync(claim, allocation, pod.Object, stopping));
                }
            }
            finally
            {
                foreach (Work item in work)
                {
                    from!.Reservations.Remove(item.Claim.Uid); // drops only reservations that were not persisted
                }
            }
        }
    }

    public void Release(PodInfo pod)
    {
        // Persisted allocations stay: the pod is retried on nodes with those devices, or the claim controller frees them when it ends.
        if (_work.TryRemove(pod.Uid, out Work[]? work))
        {
            Array.ForEach(work, w => from!.Reservations.Remove(w.Claim.Uid));
        }
    }

    private void Look(KubeObject pod, IReadOnlyList<PodClaim> wanted, DeviceSources sources)
    {
        IReadOnlyDictionary<string, IReadOnlyList<DeviceId>> unseen = sources.Reservations.Unseen(sources.Claims);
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
            else if (unseen.ContainsKey(claim.Uid))
            {
                throw new DeviceException($"resourceclaim \"{one.Claim}\" is getting its devices for another pod");
            }
            else if (_open.TrueForAll(o => o.Claim != claim))
            {
                _open.Add((claim, DeviceRequest.Of(claim, name => sources.Classes.Get(new ObjectKey("", name)))));
            }
        }

        if (_open.Count > 0)
        {
            sources.Slices.AddIndex(ByNode, static s => [s.Spec.Text("nodeName")]);
            _taken = [.. unseen.Values.SelectMany(static d => d),
                .. sources.Claims.List().SelectMany(static c => Allocation.DevicesOf(c.Status.Get("allocation")))];
        }
    }

    private static bool IsUsable(JsonElement allocation, KubeObject node) =>
        !allocation.Has("nodeSelector")
            || allocation.Get("nodeSelector").Items("nodeSelectorTerms").Any(t => NodeSelectorTerm.From(t).Matches(node));

    /// <param name="Allocation">Null for a claim that is already allocated.</param>
    private sealed record Work(KubeObject Claim, JsonObject? Allocation);
}
