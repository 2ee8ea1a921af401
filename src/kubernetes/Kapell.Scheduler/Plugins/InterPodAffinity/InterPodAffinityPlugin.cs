using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.InterPodAffinity;

/// <summary>Applies inter-pod affinity and anti-affinity: the terms of the incoming pod and those of existing pods.</summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/interpodaffinity</remarks>
/// <param name="kinds">The pods of the cluster.</param>
/// <param name="namespaceLabels">Returns the labels of a namespace, or null if it is unknown.</param>
public sealed class InterPodAffinityPlugin(PodKinds kinds, Func<string, IReadOnlyDictionary<string, string>?> namespaceLabels)
    : IFilterPlugin, IScorePlugin, ICyclePlugin
{
    // Rebuilt for each pod, by topology domain. _near: pods that match its required affinity; _avoided: its anti-affinity.
    // _shunned: existing pods whose anti-affinity rejects it. _liked: summed score weights.
    private readonly Dictionary<string, DomainCounts> _near = new(StringComparer.Ordinal);
    private readonly Dictionary<string, DomainCounts> _avoided = new(StringComparer.Ordinal);
    private readonly Dictionary<string, DomainCounts> _shunned = new(StringComparer.Ordinal);
    private readonly Dictionary<string, DomainCounts> _liked = new(StringComparer.Ordinal);
    private bool _isFirst;

    private delegate void Sum(DomainCounts into, string label, long weight);

    /// <inheritdoc/>
    public string Name => "InterPodAffinity";

    /// <inheritdoc/>
    public int Weight { get; init; } = 2;

    /// <summary>The score weight of an existing pod's required affinity term that matches the incoming pod.</summary>
    public long HardAffinityWeight { get; init; } = 1;

    /// <summary>True if the terms of existing pods are not scored unless the incoming pod has preferred terms of its own.</summary>
    public bool IgnorePreferencesOfOthers { get; init; }

    /// <inheritdoc/>
    public bool Minds(PodInfo pod, NodeInfo node) => node.PodsWithAffinity.Count > 0 || !ReferenceEquals(pod.Affinity, PodAffinity.None);

    /// <inheritdoc/>
    public void Begin(PodInfo pod, IReadOnlyCollection<NodeInfo> nodes)
    {
        _near.Clear();
        _avoided.Clear();
        _shunned.Clear();
        _liked.Clear();
        bool saysNothing = ReferenceEquals(pod.Affinity, PodAffinity.None);
        if (nodes is NodeCollection)
        {
            foreach (PodKind kind in saysNothing ? kinds.WithAffinity : kinds.All)
            {
                Count(pod, new Others(kind.Namespace, kind.Labels, kind.Affinity),
                    (sums, label, weight) => sums.Add(kind.By(label), weight));
            }
        }
        else
        {
            foreach (NodeInfo node in nodes.Where(static n => n.Node is not null))
            {
                foreach (PodInfo other in saysNothing ? node.PodsWithAffinity : node.Pods)
                {
                    Count(pod, new Others(other.Object.Namespace, other.Object.Labels, other.Affinity),
                        (sums, label, weight) => AddOne(sums, node.Place(label), weight));
                }
            }
        }

        // The first pod of a group with affinity to itself has no match yet, and may be scheduled to any domain.
        _isFirst = pod.Affinity.Required.All(
            t => (!_near.TryGetValue(t.TopologyKey, out DomainCounts? sums) || sums.IsEmpty)
                && t.Matches(pod.Object.Namespace, pod.Object.Labels, namespaceLabels));
    }

    /// <inheritdoc/>
    public bool Concerns(PodInfo pod) => _shunned.Count > 0 || !ReferenceEquals(pod.Affinity, PodAffinity.None);

    /// <inheritdoc/>
    public bool MayHelp(PodInfo pod, ClusterChange change)
    {
        bool Means(PodAffinityTerm term, PodInfo other) => term.Matches(other.Object.Namespace, other.Object.Labels, namespaceLabels);
        return change.Node is not null || (change.Placed is { } placed && pod.Affinity.Required.Any(t => Means(t, placed)))
            || (change.Gone is { } gone
                && (gone.Affinity.RequiredAnti.Count > 0
                    || pod.Affinity.Required.Concat(pod.Affinity.RequiredAnti).Any(t => Means(t, gone))));
    }

    /// <inheritdoc/>
    public FilterResult Filter(PodInfo pod, NodeInfo node)
    {
        if (!pod.Affinity.Required.All(t => node.Place(t.TopologyKey) is { } place && (_isFirst || HasPods(_near, t, place))))
        {
            return FilterResult.Never("node(s) didn't match pod affinity rules");
        }

        if (pod.Affinity.RequiredAnti.Any(t => node.Place(t.TopologyKey) is { } place && HasPods(_avoided, t, place)))
        {
            return FilterResult.Unschedulable("node(s) didn't match pod anti-affinity rules");
        }

        foreach ((string label, DomainCounts sums) in _shunned)
        {
            if (node.Place(label) is { } place && sums.Of(place) > 0)
            {
                return FilterResult.Unschedulable("node(s) didn't satisfy existing pods anti-affinity rules");
            }
        }

        return FilterResult.Fits;
    }

    /// <inheritdoc/>
    public bool BeginScore(PodInfo pod, IReadOnlyList<NodeInfo> fitting) => _liked.Count > 0;

    /// <inheritdoc/>
    public long Score(PodInfo pod, NodeInfo node)
    {
        long sum = 0;
        foreach ((string label, DomainCounts sums) in _liked)
        {
            sum += node.Place(label) is { } place ? sums.Of(place) : 0;
        }

        return sum;
    }

    /// <inheritdoc/>
    public void Normalize(Span<long> scores)
    {
        long min = long.MaxValue, max = long.MinValue;
        foreach (long score in scores)
        {
            (min, max) = (Math.Min(min, score), Math.Max(max, score));
        }

        for (int i = 0; i < scores.Length; i++)
        {
            scores[i] = max == min ? 0 : (scores[i] - min) * IScorePlugin.ScoreMax / (max - min);
        }
    }

    private static bool HasPods(Dictionary<string, DomainCounts> counts, PodAffinityTerm term, string place) =>
        counts.TryGetValue(term.TopologyKey, out DomainCounts? sums) && sums.Of(place) > 0;

    private void Count(PodInfo pod, Others others, Sum sum)
    {
        // An existing pod satisfies the required affinity only if it matches all required terms.
        bool isWanted = pod.Affinity.Required.All(t => Means(t, others));
        foreach (PodAffinityTerm term in isWanted ? pod.Affinity.Required : [])
        {
            sum(Of(_near, term.TopologyKey), term.TopologyKey, 1);
        }

        foreach (PodAffinityTerm term in pod.Affinity.RequiredAnti)
        {
            if (Means(term, others))
            {
                sum(Of(_avoided, term.TopologyKey), term.TopologyKey, 1);
            }
        }

        Like(pod.Affinity.Preferred, 1, t => Means(t, others), sum);
        Like(pod.Affinity.PreferredAnti, -1, t => Means(t, others), sum);
        CountTheirs(pod, others.Affinity, sum);
    }

    private void CountTheirs(PodInfo pod, PodAffinity theirs, Sum sum)
    {
        if (ReferenceEquals(theirs, PodAffinity.None))
        {
            return;
        }

        bool Us(PodAffinityTerm term) => term.Matches(pod.Object.Namespace, pod.Object.Labels, namespaceLabels);
        foreach (PodAffinityTerm term in theirs.RequiredAnti.Where(Us))
        {
            sum(Of(_shunned, term.TopologyKey), term.TopologyKey, 1);
        }

        if (!IgnorePreferencesOfOthers || pod.Affinity.Preferred.Count + pod.Affinity.PreferredAnti.Count > 0)
        {
            Like(theirs.Preferred, 1, Us, sum);
            Like(theirs.PreferredAnti, -1, Us, sum);
            foreach (PodAffinityTerm term in theirs.Required.Where(Us))
            {
                sum(Of(_liked, term.TopologyKey), term.TopologyKey, HardAffinityWeight);
            }
        }
    }

    private void Like(IReadOnlyList<PodAffinityTerm> terms, int sign, Func<PodAffinityTerm, bool> means, Sum sum)
    {
        foreach (PodAffinityTerm term in terms)
        {
            if (means(term))
            {
                sum(Of(_liked, term.TopologyKey), term.TopologyKey, sign * term.Weight);
            }
        }
    }

    private bool Means(PodAffinityTerm term, Others others) => term.Matches(others.Namespace, others.Labels, namespaceLabels);

    private static void AddOne(DomainCounts sums, string? place, long weight)
    {
        if (place is not null)
        {
            sums.Add(place, weight);
        }
    }

    private static DomainCounts Of<T>(Dictionary<T, DomainCounts> all, T key)
        where T : notnull
    {
        if (!all.TryGetValue(key, out DomainCounts? sums))
        {
            all.Add(key, sums = new DomainCounts());
        }

        return sums;
    }

    private readonly record struct Others(string Namespace, IReadOnlyDictionary<string, string> Labels, PodAffinity Affinity);
}
