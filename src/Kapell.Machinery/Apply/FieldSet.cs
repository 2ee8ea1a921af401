using System.Text.Json.Nodes;

namespace Kapell.Machinery.Apply;

/// <summary>
/// A set of field paths, stored as a tree. Each edge is a serialized path element: <c>f:name</c>, <c>k:{"name":"web"}</c>, <c>v:"x"</c>,
/// <c>i:0</c>. Mutable, but the set operations return new sets that share no nodes.
/// </summary>
/// <remarks>Kubernetes: sigs.k8s.io/structured-merge-diff/fieldpath Set</remarks>
internal sealed class FieldSet
{
    /// <summary>The nesting limit for FieldsV1 sent by a client, which bounds the recursion over a set.</summary>
    private const int DepthMax = 128;

    private SortedDictionary<string, FieldSet>? _children;

    /// <summary>True if the path that ends at this node is in the set.</summary>
    public bool Member { get; private set; }

    /// <summary>True if the node's FieldsV1 has the key <c>"."</c>, which a leaf does not need. Set operations drop it.</summary>
    public bool HasDot { get; set; }

    public bool IsEmpty => !Member && (_children is null || _children.Count == 0);

    public IEnumerable<KeyValuePair<string, FieldSet>> Children => _children ?? [];

    public FieldSet? Child(string element) => _children?.GetValueOrDefault(element);

    public void Insert(IReadOnlyList<string> path)
    {
        FieldSet node = this;
        foreach (string element in path)
        {
            node = node.ChildOrNew(element);
        }

        node.Member = true;
    }

    public bool Has(IReadOnlyList<string> path)
    {
        FieldSet? node = this;
        foreach (string element in path)
        {
            node = node?.Child(element);
        }

        return node is { Member: true };
    }

    public FieldSet Union(FieldSet other) => Combine(other, static (a, b) => a || b, keepLeft: true, keepRight: true);

    public FieldSet Intersection(FieldSet other) => Combine(other, static (a, b) => a && b, keepLeft: false, keepRight: false);

    public FieldSet Difference(FieldSet other) => Combine(other, static (a, b) => a && !b, keepLeft: true, keepRight: false);

    /// <summary>Returns this set without the members of the other set and all paths below them.</summary>
    public FieldSet RecursiveDifference(FieldSet other)
    {
        FieldSet result = new() { Member = Member && !other.Member };
        foreach ((string element, FieldSet child) in Children)
        {
            FieldSet? gone = other.Child(element);
            if (gone is not { Member: true })
            {
                result.Attach(element, gone is null ? child.Copy() : child.RecursiveDifference(gone));
            }
        }

        return result;
    }

    public FieldSet Copy() => Combine(new FieldSet(), static (a, _) => a, keepLeft: true, keepRight: false);

    public bool SetEquals(FieldSet other) => Difference(other).IsEmpty && other.Difference(this).IsEmpty;

    /// <summary>Calls the visitor for each path in the set. The list is reused between calls.</summary>
    public void ForEach(Action<IReadOnlyList<string>> visit)
    {
        List<string> path = [];
        void Walk(FieldSet node)
        {
            if (node.Member)
            {
                visit(path);
            }

            foreach ((string element, FieldSet child) in node.Children)
            {
                path.Add(element);
                Walk(child);
                path.RemoveAt(path.Count - 1);
            }
        }

        Walk(this);
    }

    /// <summary>Serializes the set as FieldsV1: <c>{"f:metadata":{"f:labels":{".":{},"f:app":{}}}}</c>.</summary>
    public JsonObject ToJson()
    {
        JsonObject json = [];
        if (Member && (HasDot || _children?.Count > 0))
        {
            json["."] = new JsonObject();
        }

        foreach ((string element, FieldSet child) in Children)
        {
            json[element] = child.ToJson();
        }

        return json;
    }

    /// <summary>Parses FieldsV1; null if it is malformed. Leaves and nodes with a <c>"."</c> key are members.</summary>
    public static FieldSet? FromJson(JsonObject json)
    {
        FieldSet root = new();
        return Read(root, json, 0) ? root : null;
    }

    private static bool Read(FieldSet node, JsonObject json, int depth)
    {
        if (depth > DepthMax)
        {
            return false;
        }

        foreach ((string element, JsonNode? value) in json)
        {
            if (value is not JsonObject inner)
            {
                return false;
            }

            if (element == ".")
            {
                node.Member = node.HasDot = true;
                continue;
            }

            if (PathElements.Normalize(element) is not { } known)
            {
                return false;
            }

            FieldSet child = node.ChildOrNew(known);
            child.Member |= inner.Count == 0;
            if (!Read(child, inner, depth + 1))
            {
                return false;
            }
        }

        return true;
    }

    private FieldSet Combine(FieldSet other, Func<bool, bool, bool> member, bool keepLeft, bool keepRight)
    {
        FieldSet result = new() { Member = member(Member, other.Member) };
        foreach ((string element, FieldSet child) in Children)
        {
            FieldSet? twin = other.Child(element);
            if (twin is not null)
            {
                result.Attach(element, child.Combine(twin, member, keepLeft, keepRight));
            }
            else if (keepLeft)
            {
                result.Attach(element, child.Copy());
            }
        }

        foreach ((string element, FieldSet child) in keepRight ? other.Children : [])
        {
            if (Child(element) is null)
            {
                result.Attach(element, child.Copy());
            }
        }

        return result;
    }

    private void Attach(string element, FieldSet child)
    {
        if (!child.IsEmpty)
        {
            (_children ??= new SortedDictionary<string, FieldSet>(StringComparer.Ordinal))[element] = child;
        }
    }

    private FieldSet ChildOrNew(string element)
    {
        _children ??= new SortedDictionary<string, FieldSet>(StringComparer.Ordinal);
        if (!_children.TryGetValue(element, out FieldSet? child))
        {
            _children[element] = child = new FieldSet();
        }

        return child;
    }
}
