namespace Kapell.Scheduler.Framework;

/// <summary>A group of pods that affinity and spread rules cannot tell apart, with their counts per node.</summary>
/// <param name="all">The index that owns this group.</param>
/// <param name="example">Any pod of the group.</param>
public sealed class PodKind(PodKinds all, PodInfo example)
{
    /// <summary>From this many cached labels on, those that no node has are not cached: a pod can name any number of them.</summary>
    internal const int CachedLabelsMax = 8;

    private readonly Dictionary<NodeInfo, int> _nodes = [];
    private readonly Dictionary<string, Dictionary<string, long>> _byLabel = new(StringComparer.Ordinal);
    private long _places;

    /// <summary>The namespace of the group's pods.</summary>
    public string Namespace { get; } = example.Object.Namespace;

    /// <summary>The labels of the group's pods.</summary>
    public IReadOnlyDictionary<string, string> Labels { get; } = example.Object.Labels;

    /// <summary>The inter-pod affinity and anti-affinity of the group's pods.</summary>
    public PodAffinity Affinity { get; } = example.Affinity;

    /// <summary>True if the group's pods are terminating.</summary>
    public bool IsLeaving { get; } = example.Object.IsDeleting;

    /// <summary>The number of the group's pods on each node.</summary>
    public IReadOnlyDictionary<NodeInfo, int> Nodes => _nodes;

    /// <summary>
    /// Returns the number of the group's pods for each value of a node label. The counts are updated incrementally, so entries can be zero.
    /// </summary>
    public IReadOnlyDictionary<string, long> By(string label)
    {
        if (_places != all.Places)
        {
            _byLabel.Clear();
            _places = all.Places;
        }

        if (!_byLabel.TryGetValue(label, out Dictionary<string, long>? counts))
        {
            counts = new(StringComparer.Ordinal);
            foreach ((NodeInfo node, int pods) in _nodes)
            {
                Add(counts, label, node, pods);
            }

            if (counts.Count > 0 || _byLabel.Count < CachedLabelsMax)
            {
                _byLabel.Add(label, counts);
            }
        }

        return counts;
    }

    internal void Add(NodeInfo node, int pods)
    {
        int sum = _nodes.GetValueOrDefault(node) + pods;
        if (sum > 0)
        {
            _nodes[node] = sum;
        }
        else
        {
            _nodes.Remove(node);
        }

        foreach ((string label, Dictionary<string, long> counts) in _places == all.Places ? _byLabel : [])
        {
            Add(counts, label, node, pods);
        }
    }

    private static void Add(Dictionary<string, long> counts, string label, NodeInfo node, int pods)
    {
        if (node.Place(label) is { } value)
        {
            counts[value] = counts.GetValueOrDefault(value) + pods;
        }
    }
}
