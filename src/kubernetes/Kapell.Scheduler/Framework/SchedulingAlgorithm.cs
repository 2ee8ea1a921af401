using Kapell.Base;

namespace Kapell.Scheduler.Framework;

/// <summary>The result of scheduling one pod.</summary>
/// <param name="NodeName">The selected node; null if no node fits.</param>
/// <param name="Message">Upstream's FailedScheduling text when no node fits.</param>
public sealed record Placement(string? NodeName, string Message);

/// <summary>Filters the nodes, scores the feasible ones and selects the best. Ties are broken by a seeded random generator.</summary>
/// <remarks>Kubernetes: pkg/scheduler/schedule_one.go</remarks>
public sealed class SchedulingAlgorithm(IReadOnlyList<IFilterPlugin> filters, IReadOnlyList<IScorePlugin> scores, Prng random)
{
    private const int NodesMin = 100;
    private const int PercentMin = 5;
    private int _start;
    private IReadOnlyCollection<NodeInfo> _nodes = [];
    private readonly IFilterPlugin[] _filters = [.. filters];
    private readonly ICyclePlugin[] _cycle = [.. filters.OfType<ICyclePlugin>().Union(scores.OfType<ICyclePlugin>())];
    private IFilterPlugin[] _asked = []; // the filters that apply to the current pod
    private IFilterPlugin? _refuser; // the filter that rejected the last rejected node

    /// <summary>The nominated pods, whose resources filtering treats as reserved.</summary>
    public Promises Promises { get; init; } = new();

    /// <summary>The percentage of nodes that must be found feasible before the search stops; 0 derives it from the cluster size.</summary>
    public int Percentage { get; init; }

    /// <summary>Filters and scores the nodes for a pod, and selects the best.</summary>
    public Placement Schedule(PodInfo pod, IReadOnlyCollection<NodeInfo> nodes) => Choose(pod, Find(pod, nodes));

    /// <summary>Finds feasible nodes: all of them in a small cluster, a sufficient sample in a large one.</summary>
    public Candidates Find(PodInfo pod, IReadOnlyCollection<NodeInfo> nodes)
    {
        Begin(_cycle, pod, _nodes = nodes);
        Candidates candidates = new();
        if (Promised(pod, nodes) is { } promised && Judge(pod, promised, promised).IsFit)
        {
            candidates.Considered = 1;
            candidates.Fitting.Add(promised);
            return candidates;
        }

        if (pod.NamedNodes is { } names && nodes is NodeCollection known)
        {
            candidates.Fitting.AddRange(
                names.Select(known.Find).OfType<NodeInfo>().Where(n => n.Node is not null && Judge(pod, n, n).IsFit));
            if (candidates.Fitting.Count > 0)
            {
                candidates.Considered = candidates.Fitting.Count;
                return candidates; // all nodes are filtered only if none of these fits, to collect the reasons
            }
        }

        int looked = 0, enough = Enough(nodes.Count);
        NodeInfo[] all = nodes is NodeCollection list ? list.All : [.. nodes];
        for (; looked < all.Length && candidates.Fitting.Count < enough; looked++)
        {
            NodeInfo node = all[(_start + looked) % all.Length];
            if (node.Node is null)
            {
                continue;
            }

            candidates.Considered++;
            FilterResult result = Promises.IsEmpty ? FilterOne(pod, node) : Judge(pod, node, node);
            if (result.IsFit)
            {
                candidates.Fitting.Add(node);
            }
            else
            {
                candidates.Refuse(node.Name, result);
                candidates.Refusers.Add(_refuser!);
            }
        }

        _start = all.Length == 0 ? 0 : (_start + looked) % all.Length; // round-robin: the next search starts here
        return candidates;
    }

    /// <summary>Scores the feasible nodes and selects the best.</summary>
    /// <param name="pod">The pod being scheduled.</param>
    /// <param name="candidates">The result of <see cref="Find"/>, possibly narrowed by extenders.</param>
    /// <param name="extra">Additional scores from extenders, by node name.</param>
    public Placement Choose(PodInfo pod, Candidates candidates, IReadOnlyDictionary<string, long>? extra = null) =>
        candidates.Fitting.Count switch
    {
        0 => new Placement(null, candidates.Explain()),
        1 => new Placement(candidates.Fitting[0].Name, ""),
        _ => new Placement(Best(pod, candidates.Fitting, extra).Name, ""),
    };

    /// <summary>Returns the first node where the pod fits, or null.</summary>
    /// <param name="among">The nodes to try; null for all.</param>
    public string? FirstFit(PodInfo pod, NodeCollection nodes, IEnumerable<NodeInfo>? among = null)
    {
        Begin(_cycle, pod, _nodes = nodes);
        return (among ?? nodes.All).FirstOrDefault(n => n.Node is not null && FilterOne(pod, n).IsFit)?.Name;
    }

    /// <summary>Runs the filters for one pod on one node.</summary>
    public FilterResult Ask(PodInfo pod, NodeCollection nodes, NodeInfo node)
    {
        Begin(_cycle, pod, _nodes = nodes);
        return FilterOne(pod, node);
    }

    /// <summary>
    /// Filters a modified copy of a node, taking nominated pods into account. Call it after <see cref="Find"/> for the same pod.
    /// </summary>
    public FilterResult Judge(PodInfo pod, NodeInfo node, NodeInfo trial) =>
        WithPromised(pod, trial) is { } fuller && JudgeOne(pod, node, fuller) is { IsFit: false } refused ? refused
            : JudgeOne(pod, node, trial);

    private FilterResult JudgeOne(PodInfo pod, NodeInfo node, NodeInfo trial)
    {
        ICyclePlugin[] minding = ReferenceEquals(node, trial) ? [] : Array.FindAll(_cycle, c => c.Minds(pod, node) || c.Minds(pod, trial));
        if (minding.Length == 0)
        {
            return FilterOne(pod, trial);
        }

        Begin(minding, pod, [.. _nodes.Select(n => ReferenceEquals(n, node) ? trial : n)]);
        FilterResult result = FilterOne(pod, trial);
        Begin(minding, pod, _nodes);
        return result;
    }

    /// <summary>The number of feasible nodes at which the search stops. A large cluster is only sampled.</summary>
    /// <remarks>Kubernetes: pkg/scheduler/schedule_one.go numFeasibleNodesToFind</remarks>
    private int Enough(int nodes)
    {
        int percent = Percentage > 0 ? Percentage : Math.Max(PercentMin, 50 - (nodes / 125));
        return nodes < NodesMin ? nodes : Math.Max(NodesMin, (int)((long)nodes * percent / 100));
    }

    private void Begin(ICyclePlugin[] plugins, PodInfo pod, IReadOnlyCollection<NodeInfo> nodes)
    {
        foreach (ICyclePlugin plugin in plugins)
        {
            plugin.Begin(pod, nodes);
        }

        _asked = Array.FindAll(_filters, f => f.Concerns(pod));
    }

    private static NodeInfo? Promised(PodInfo pod, IReadOnlyCollection<NodeInfo> nodes) =>
        pod.NominatedNode is not { Length: > 0 } name ? null
        : nodes is NodeCollection all ? all.Find(name) is { Node: not null } node ? node : null
        : nodes.FirstOrDefault(n => n.Name == name && n.Node is not null);

    /// <summary>Returns a copy of the node with its nominated pods of equal or higher priority added; null if it has none.</summary>
    private NodeInfo? WithPromised(PodInfo pod, NodeInfo node)
    {
        NodeInfo? fuller = null;
        foreach (PodInfo other in Promises.IsEmpty ? [] : Promises.On(node.Name))
        {
            if (other.Uid != pod.Uid && other.Priority >= pod.Priority)
            {
                (fuller ??= node.Copy()).Add(other);
            }
        }

        return fuller;
    }

    private FilterResult FilterOne(PodInfo pod, NodeInfo node)
    {
        foreach (IFilterPlugin filter in _asked)
        {
            FilterResult result = filter.Filter(pod, node);
            if (!result.IsFit)
            {
                _refuser = filter;
                return result; // as in upstream, the first rejection skips the remaining filters
            }
        }

        return FilterResult.Fits;
    }

    private NodeInfo Best(PodInfo pod, List<NodeInfo> fitting, IReadOnlyDictionary<string, long>? extra)
    {
        long[] totals = extra is null ? new long[fitting.Count] : [.. fitting.Select(n => extra.GetValueOrDefault(n.Name))];
        long[] own = new long[fitting.Count];
        foreach (IScorePlugin plugin in scores)
        {
            if (!plugin.BeginScore(pod, fitting))
            {
                continue; // equal scores would not change the ranking
            }

            for (int i = 0; i < own.Length; i++)
            {
                own[i] = plugin.Score(pod, fitting[i]);
            }

            plugin.Normalize(own);
            for (int i = 0; i < own.Length; i++)
            {
                Check.That(own[i] is >= 0 and <= IScorePlugin.ScoreMax);
                totals[i] += own[i] * plugin.Weight;
            }
        }

        int best = 0;
        ulong equals = 1;
        for (int i = 1; i < totals.Length; i++)
        {
            if (totals[i] > totals[best])
            {
                best = i;
                equals = 1;
            }
            else if (totals[i] == totals[best] && random.NextBelow(++equals) == 0)
            {
                best = i;
            }
        }

        return fitting[best];
    }
}
