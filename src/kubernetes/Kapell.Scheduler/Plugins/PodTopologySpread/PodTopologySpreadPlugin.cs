using Kapell.Scheduler.Framework;
using Kapell.Scheduler.Plugins.NodeAffinity;
using Kapell.Scheduler.Plugins.TaintToleration;

namespace Kapell.Scheduler.Plugins.PodTopologySpread;

/// <summary>Spreads matching pods evenly over topology domains such as zones or nodes.</summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/podtopologyspread</remarks>
public sealed class PodTopologySpreadPlugin : IFilterPlugin, IScorePlugin, ICyclePlugin
{
    private readonly SpreadScore _score;
    private readonly SpreadEligibility _eligibility = new(new NodeAffinityPlugin(), new TaintTolerationPlugin());
    private readonly SpreadDefaults _defaults;

    // For each required constraint: the number of matching pods per topology domain, and the minimum of these numbers.
    private readonly List<(SpreadConstraint Constraint, Dictionary<string, long> Counts, long Least)> _counts = [];
    private readonly PodKinds _kinds;
    private IReadOnlyList<SpreadConstraint> _constraints = [];

    /// <summary>Creates the plugin without default constraints.</summary>
    public PodTopologySpreadPlugin(PodKinds kinds)
        : this(kinds, SpreadDefaults.None)
    {
    }

    internal PodTopologySpreadPlugin(PodKinds kinds, SpreadDefaults defaults)
    {
        (_kinds, _defaults) = (kinds, defaults);
        _score = new SpreadScore(kinds, _eligibility);
    }

    /// <inheritdoc/>
    public string Name => "PodTopologySpread";

    /// <inheritdoc/>
    public int Weight { get; init; } = 2;

    /// <inheritdoc/>
    public void Begin(PodInfo pod, IReadOnlyCollection<NodeInfo> nodes)
    {
        _constraints = pod.SpreadConstraints.Count > 0 ? pod.SpreadConstraints : _defaults.For(pod.Object);
        _counts.Clear();
        SpreadConstraint[] required = Of(required: true);
        foreach (SpreadConstraint constraint in required)
        {
            Dictionary<string, long> values = nodes is NodeCollection all ? CountKinds(pod, constraint, required, all)
                : CountPods(pod, constraint, required, nodes);
            _counts.Add((constraint, values, values.Count < constraint.MinDomains || values.Count == 0 ? 0 : values.Values.Min()));
        }
    }

    /// <inheritdoc/>
    public bool Minds(PodInfo pod, NodeInfo node) => _counts.Count > 0;

    /// <inheritdoc/>
    public bool Concerns(PodInfo pod) => _counts.Count > 0;

    /// <inheritdoc/>
    public bool MayHelp(PodInfo pod, ClusterChange change) =>
        change.Node is not null || (change.Placed ?? change.Gone)?.Object.Namespace == pod.Object.Namespace;

    /// <inheritdoc/>
    public FilterResult Filter(PodInfo pod, NodeInfo node)
    {
        foreach ((SpreadConstraint constraint, Dictionary<string, long> counts, long least) in _counts)
        {
            if (node.Place(constraint.TopologyKey) is not { } value)
            {
                return FilterResult.Never("node(s) didn't match pod topology spread constraints (missing required label)");
            }

            long itself = constraint.Counts(pod.Object) ? 1 : 0;
            if (counts.GetValueOrDefault(value) + itself - least > constraint.MaxSkew)
            {
                return FilterResult.Unschedulable("node(s) didn't match pod topology spread constraints");
            }
        }

        return FilterResult.Fits;
    }

    /// <inheritdoc/>
    public bool BeginScore(PodInfo pod, IReadOnlyList<NodeInfo> fitting) =>
        _score.Begin(pod, Of(required: false), needsAllLabels: pod.SpreadConstraints.Count > 0 || !_defaults.IsSystem, fitting);

    /// <inheritdoc/>
    public long Score(PodInfo pod, NodeInfo node) => _score.Of(node);

    /// <inheritdoc/>
    public void Normalize(Span<long> scores) => _score.Normalize(scores);

    private Dictionary<string, long> CountKinds(PodInfo pod, SpreadConstraint constraint, SpreadConstraint[] required, NodeCollection nodes)
    {
        bool isAnyNode = required.Length == 1 && SpreadEligibility.IsAnyNode(pod, constraint);
        bool Counts(NodeInfo node) =>
            node.Node is not null && SpreadEligibility.HasAll(node, required) && _eligibility.Counts(pod, constraint, node);
        IEnumerable<string> places = isAnyNode ? nodes.PlacesOf(constraint.TopologyKey)
            : nodes.All.Where(Counts).Select(n => n.Place(constraint.TopologyKey)!).Distinct();
        Dictionary<string, long> values = places.ToDictionary(static p => p, static _ => 0L, StringComparer.Ordinal);
        foreach (PodKind kind in _kinds.Matching(constraint.Namespace, constraint.Pods))
        {
            foreach ((string place, long pods) in isAnyNode ? kind.By(constraint.TopologyKey)
                : kind.Nodes.Where(n => Counts(n.Key))
                    .Select(n => KeyValuePair.Create(n.Key.Place(constraint.TopologyKey)!, (long)n.Value)))
            {
                values[place] = values.GetValueOrDefault(place) + pods;
            }
        }

        return values;
    }

    private Dictionary<string, long> CountPods(PodInfo pod, SpreadConstraint constraint, SpreadConstraint[] required,
        IReadOnlyCollection<NodeInfo> nodes)
    {
        Dictionary<string, long> values = new(StringComparer.Ordinal);
        foreach (NodeInfo node in nodes)
        {
            if (node.Node is not null && SpreadEligibility.HasAll(node, required) && _eligibility.Counts(pod, constraint, node))
            {
                string value = node.Place(constraint.TopologyKey)!;
                values[value] = values.GetValueOrDefault(value) + node.Pods.Count(p => constraint.Counts(p.Object));
            }
        }

        return values;
    }

    private SpreadConstraint[] Of(bool required) => [.. _constraints.Where(c => c.IsRequired == required)];
}
