using System.Collections;

namespace Kapell.Scheduler.Framework;

/// <summary>A snapshot of the cluster's nodes, valid until a node is added, removed or relabeled.</summary>
public sealed class NodeCollection(NodeInfo[] all, Func<string, NodeInfo?> byName) : IReadOnlyCollection<NodeInfo>
{
    private readonly Dictionary<string, HashSet<string>> _places = new(StringComparer.Ordinal);

    /// <inheritdoc/>
    public int Count => all.Length;

    /// <summary>The nodes as an array, which callers must not modify.</summary>
    public NodeInfo[] All => all;

    /// <summary>Returns the node with this name, or null.</summary>
    public NodeInfo? Find(string name) => byName(name);

    /// <summary>Returns the topology domains of a label: its distinct values on all nodes.</summary>
    public IReadOnlyCollection<string> PlacesOf(string label)
    {
        if (!_places.TryGetValue(label, out HashSet<string>? places))
        {
            places = [.. all.Where(static n => n.Node is not null).Select(n => n.Place(label)).OfType<string>()];
            if (places.Count > 0 || _places.Count < PodKind.CachedLabelsMax)
            {
                _places.Add(label, places);
            }
        }

        return places;
    }

    /// <inheritdoc/>
    public IEnumerator<NodeInfo> GetEnumerator() => ((IEnumerable<NodeInfo>)all).GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => all.GetEnumerator();
}
