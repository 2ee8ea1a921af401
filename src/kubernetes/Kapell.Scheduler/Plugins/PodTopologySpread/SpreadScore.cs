using System.Runtime.InteropServices;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.PodTopologySpread;

/// <summary>
/// Scores nodes by the number of matching pods in their topology domains. Each count is weighted by the logarithm of the number of domains.
/// </summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/podtopologyspread/scoring.go</remarks>
internal sealed class SpreadScore(PodKinds kinds, SpreadEligibility eligibility)
{
    private const string Host = "kubernetes.io/hostname";
    private const long Ignored = -1;
    private const int Nowhere = -1;
    private readonly Dictionary<NodeInfo, int> _summed = [];
    private NodeInfo[] _nodes = [];
    private long[] _crowds = [];
    private int _next;

    /// <param name="needsAllLabels">True to ignore nodes that lack the topology label of any constraint.</param>
    /// <returns>False if the pod has no constraint to score.</returns>
    public bool Begin(PodInfo pod, SpreadConstraint[] constraints, bool needsAllLabels, IReadOnlyList<NodeInfo> fitting)
    {
        if (constraints.Length == 0)
        {
            return false;
        }

        SpreadConstraint[] labels = needsAllLabels ? constraints : [];
        NodeInfo[] nodes = labels.Length == 0 ? [.. fitting] : [.. fitting.Where(n => SpreadEligibility.HasAll(n, labels))];
        double[] crowds = new double[nodes.Length];
        foreach (SpreadConstraint constraint in constraints)
        {
            PodKind[] matching = [.. kinds.Matching(constraint.Namespace, constraint.Pods)];
            if (constraint.TopologyKey == Host)
            {
                AddHosts(constraint, matching, nodes, crowds);
            }
            else
            {
                AddPlaces(pod, constraint, matching, nodes, crowds, labels);
            }
        }

        (_nodes, _next) = (nodes, 0);
        _crowds = Array.ConvertAll(crowds, static c => (long)Math.Round(c, MidpointRounding.AwayFromZero));
        return true;
    }

    public long Of(NodeInfo node)
    {
        // Nodes are normally scored in list order, so the next index is tried before a search.
        int at = _next < _nodes.Length && ReferenceEquals(_nodes[_next], node) ? _next : Array.IndexOf(_nodes, node);
        if (at < 0)
        {
            return Ignored;
        }

        _next = at + 1;
        return _crowds[at];
    }

    public void Normalize(Span<long> scores)
    {
        long min = long.MaxValue, max = 0;
        foreach (long score in scores)
        {
            if (score != Ignored)
            {
                (min, max) = (Math.Min(min, score), Math.Max(max, score));
            }
        }

        for (int i = 0; i < scores.Length; i++)
        {
            scores[i] = scores[i] == Ignored ? 0 : max == 0 ? IScorePlugin.ScoreMax : IScorePlugin.ScoreMax * (max + min - scores[i]) / max;
        }
    }

    private void AddHosts(SpreadConstraint constraint, PodKind[] matching, NodeInfo[] nodes, double[] crowds)
    {
        IReadOnlyDictionary<NodeInfo, int> pods = matching.Length == 1 ? matching[0].Nodes : Summed(matching);
        double weight = WeightOf(nodes.Length);
        for (int i = 0; i < nodes.Length; i++)
        {
            if (nodes[i].Place(Host) is not null)
            {
                crowds[i] += Crowd(constraint, pods.GetValueOrDefault(nodes[i]), weight);
            }
        }
    }

    private Dictionary<NodeInfo, int> Summed(PodKind[] matching)
    {
        _summed.Clear();
        foreach (PodKind kind in matching)
        {
            foreach ((NodeInfo node, int pods) in kind.Nodes)
            {
                CollectionsMarshal.GetValueRefOrAddDefault(_summed, node, out _) += pods;
            }
        }

        return _summed;
    }

    private void AddPlaces(PodInfo pod, SpreadConstraint constraint, PodKind[] matching, NodeInfo[] nodes, double[] crowds,
        SpreadConstraint[] labels)
    {
        // Map each node's topology domain to an index, so that its name is looked up only once.
        Dictionary<string, int> numbers = new(StringComparer.Ordinal);
        int[] places = new int[nodes.Length];
        for (int i = 0; i < nodes.Length; i++)
        {
            string? place = nodes[i].Place(constraint.TopologyKey);
            if (!numbers.TryGetValue(place ?? "", out int number))
            {
                numbers.Add(place ?? "", number = numbers.Count);
            }

            places[i] = place is null ? Nowhere : number;
        }

        long[] counts = new long[numbers.Count];

        // If all nodes are eligible, the cached counts per domain can be used.
        bool isAnyNode = labels.Length <= 1 && SpreadEligibility.IsAnyNode(pod, constraint);
        foreach ((string place, long pods) in matching.SelectMany(
            k => isAnyNode ? k.By(constraint.TopologyKey) : Counted(pod, constraint, k, labels)))
        {
            if (numbers.TryGetValue(place, out int number))
            {
                counts[number] += pods; // domains without a feasible node are skipped
            }
        }

        double weight = WeightOf(counts.Length);
        for (int i = 0; i < nodes.Length; i++)
        {
            crowds[i] += places[i] == Nowhere ? 0 : Crowd(constraint, counts[places[i]], weight);
        }
    }

    private IEnumerable<KeyValuePair<string, long>> Counted(PodInfo pod, SpreadConstraint constraint, PodKind kind,
        SpreadConstraint[] labels) =>
        kind.Nodes.Where(n => n.Key.Node is not null && SpreadEligibility.HasAll(n.Key, labels)
            && eligibility.Counts(pod, constraint, n.Key))
            .Select(n => KeyValuePair.Create(n.Key.Place(constraint.TopologyKey) ?? "", (long)n.Value));

    /// <summary>The weight of a pod: ln(domains + 2).</summary>
    private static double WeightOf(int places) => double.LogP1(places + 1);

    /// <summary>The score of one domain.</summary>
    private static double Crowd(SpreadConstraint constraint, long pods, double weight) => (pods * weight) + (constraint.MaxSkew - 1);
}
