using System.Runtime.InteropServices;
using System.Text.Json;

namespace Kapell.Machinery.Apply;

/// <summary>
/// A set of field paths, stored as a tree. Each edge is a serialized path element: <c>f:name</c>, <c>k:{"name":"web"}</c>, <c>v:"x"</c>,
/// <c>i:0</c>. The results of set operations share nodes with their inputs, so change only a new set or a <see cref="Copy"/>.
/// </summary>
/// <remarks>Kubernetes: sigs.k8s.io/structured-merge-diff/fieldpath Set</remarks>
internal sealed class FieldSet
{
    /// <summary>The nesting limit for FieldsV1 sent by a client, which bounds the recursion over a set.</summary>
    private const int DepthMax = 128;

    /// <summary>Up to so many children are searched one by one, the newest first, which is where a walk inserts.</summary>
    private const int UnindexedMax = 16;
    private (string Element, FieldSet Set)[] _children = [];
    private int _count;
    private Dictionary<string, FieldSet>? _index;

    /// <summary>True if the path that ends at this node is in the set.</summary>
    public bool Member { get; private set; }

    /// <summary>True if the node's FieldsV1 has the key <c>"."</c>, which a leaf does not need. A copy lacks it.</summary>
    public bool HasDot { get; set; }

    public bool IsEmpty => !Member && _count == 0;

    public bool IsLeaf => _count == 0;

    private ReadOnlySpan<(string Element, FieldSet Set)> Children => _children.AsSpan(0, _count);

    /// <summary>Returns the set of dotted paths of fields, such as <c>spec.replicas</c>.</summary>
    public static FieldSet Of(params ReadOnlySpan<string> paths)
    {
        FieldSet set = new();
        foreach (string path in paths)
        {
            set.Insert([.. path.Split('.').Select(PathElements.Field)]);
        }

        return set;
    }

    public FieldSet? Child(string element)
    {
        if (_index is not null)
        {
            return _index.TryGetValue(element, out FieldSet? child) ? child : null;
        }

        for (int i = _count - 1; i >= 0; i--)
        {
            if (_children[i].Element == element)
            {
                return _children[i].Set;
            }
        }

        return null;
    }

    public void Insert(IReadOnlyList<string> path)
    {
        FieldSet node = this;
        foreach (string element in path is List<string> list ? CollectionsMarshal.AsSpan(list) : path.ToArray())
        {
            node = node.ChildOrNew(element);
        }

        node.Member = true;
    }

    /// <summary>Replaces the paths below this node by the node's own.</summary>
    public void Collapse() => (Member, _count, _index) = (true, 0, null);

    public bool Has(IReadOnlyList<string> path)
    {
        FieldSet? node = this;
        for (int i = 0; i < path.Count && node is not null; i++)
        {
            node = node.Child(path[i]);
        }

        return node is { Member: true };
    }

    public FieldSet Union(FieldSet other) => Combine(other, static (a, b) => a || b, keepLeft: true, keepRight: true);

    public FieldSet Intersection(FieldSet other) => Combine(other, static (a, b) => a && b, keepLeft: false, keepRight: false);

    public FieldSet Difference(FieldSet other) => Combine(other, static (a, b) => a && !b, keepLeft: true, keepRight: false);

    public FieldSet Copy()
    {
        FieldSet copy = new() { Member = Member };
        foreach ((string element, FieldSet child) in Children)
        {
            copy.Add(element, child.Copy());
        }

        return copy;
    }

    /// <summary>True if the sets have a path in common.</summary>
    public bool Overlaps(FieldSet other)
    {
        foreach ((string element, FieldSet child) in other.Children)
        {
            if (Child(element)?.Overlaps(child) == true)
            {
                return true;
            }
        }

        return Member && other.Member;
    }

    /// <summary>True if this set has every path of the other.</summary>
    public bool Covers(FieldSet other)
    {
        foreach ((string element, FieldSet child) in other.Children)
        {
            if (Child(element)?.Covers(child) != true)
            {
                return false;
            }
        }

        return Member || !other.Member;
    }

    public bool SetEquals(FieldSet other) => Covers(other) && other.Covers(this);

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

            foreach ((string element, FieldSet child) in node.Sorted())
            {
                path.Add(element);
                Walk(child);
                path.RemoveAt(path.Count - 1);
            }
        }

        Walk(this);
    }

    /// <summary>Serializes the set as FieldsV1: <c>{"f:metadata":{"f:labels":{".":{},"f:app":{}}}}</c>.</summary>
    public byte[] ToJson() => JsonBytes.Of(this, static (set, writer) => set.Write(writer));

    /// <summary>Parses valid JSON as FieldsV1; null if it is malformed. Leaves and nodes with a <c>"."</c> key are members.</summary>
    public static FieldSet? FromJson(ReadOnlySpan<byte> json)
    {
        FieldSet root = new();
        Utf8JsonReader reader = new(json, new JsonReaderOptions { MaxDepth = JsonDepth.Inner });
        return reader.Read() && root.Read(ref reader) ? root : null;
    }

    private bool Read(ref Utf8JsonReader reader)
    {
        bool isEmpty = true;
        for (; reader.Read() && reader.TokenType == JsonTokenType.PropertyName; isEmpty = false)
        {
            string element = reader.GetString()!;
            if (!reader.Read() || reader.TokenType != JsonTokenType.StartObject)
            {
                return false;
            }

            if (element == ".")
            {
                Member = HasDot = true;
                reader.Skip();
            }
            else if (reader.CurrentDepth > DepthMax || PathElements.Normalize(element) is not { } known
                || !ChildOrNew(known).Read(ref reader))
            {
                return false;
            }
        }

        Member |= isEmpty && reader.CurrentDepth > 0;
        return true;
    }

    private void Write(Utf8JsonWriter writer)
    {
        writer.WriteStartObject();
        if (Member && (HasDot || !IsLeaf))
        {
            writer.WriteStartObject("."u8);
            writer.WriteEndObject();
        }

        foreach ((string element, FieldSet child) in Sorted())
        {
            writer.WritePropertyName(element);
            child.Write(writer);
        }

        writer.WriteEndObject();
    }

    private ReadOnlySpan<(string Element, FieldSet Set)> Sorted()
    {
        for (int i = 1; i < _count; i++)
        {
            if (string.CompareOrdinal(_children[i - 1].Element, _children[i].Element) > 0)
            {
                Span<(string Element, FieldSet Set)> copy = Children.ToArray(); // other threads may read this set
                copy.Sort(static (a, b) => string.CompareOrdinal(a.Element, b.Element));
                return copy;
            }
        }

        return Children;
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
                result.Attach(element, child);
            }
        }

        foreach ((string element, FieldSet child) in keepRight ? other.Children : [])
        {
            if (Child(element) is null)
            {
                result.Attach(element, child);
            }
        }

        return result;
    }

    private void Attach(string element, FieldSet child)
    {
        if (!child.IsEmpty)
        {
            Add(element, child);
        }
    }

    private FieldSet ChildOrNew(string element) => Child(element) ?? Add(element, new FieldSet());

    /// <param name="element">Not a child yet.</param>
    private FieldSet Add(string element, FieldSet child)
    {
        if (_count == _children.Length)
        {
            Array.Resize(ref _children, Math.Max(3, 2 * _count));
        }

        _children[_count++] = (element, child);
        _index?.Add(element, child);
        if (_count == UnindexedMax + 1)
        {
            _index = _children.Take(_count).ToDictionary(static c => c.Element, static c => c.Set);
        }

        return child;
    }
}
