namespace Kapell.Machinery.Schemas;

/// <summary>The position of a field in a protobuf message, and how Go treats its zero value.</summary>
/// <param name="Path">The field numbers from the outermost message inwards; usually just one. Each is from 1 to 536870911.</param>
/// <param name="ByPointer">True for a Go pointer field, where a zero value differs from an absent one.</param>
/// <param name="ZeroShown">True if the JSON form includes the zero value (no omitempty).</param>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed record WirePlace(IReadOnlyList<int> Path, bool ByPointer, bool ZeroShown)
{
    /// <summary>
    /// Parses a position such as <c>2/2*</c>: field 2 of the message in field 2. A trailing <c>*</c> means ByPointer, <c>!</c> ZeroShown.
    /// Returns null for an empty text.
    /// </summary>
    internal static WirePlace? Parse(string text) => text.Length == 0
        ? null
        : new WirePlace(
            [.. text.TrimEnd('*', '!').Split('/').Select(n => int.Parse(n, System.Globalization.CultureInfo.InvariantCulture))],
            text[^1] == '*', text[^1] == '!');
}

/// <summary>The field numbers of a protobuf message, as a tree: each maps to a JSON field or to a struct that JSON inlines.</summary>
internal sealed class WireNode
{
    private readonly SortedDictionary<int, WireNode> _inner = [];

    public FieldSchema? Field { get; private set; }

    /// <summary>The index of <see cref="Field"/> among the fields of its type.</summary>
    public int FieldIndex { get; private set; }

    /// <summary>The child nodes by field number, in ascending order, which is the order that Go writes.</summary>
    public IReadOnlyDictionary<int, WireNode> Inner => _inner;

    /// <summary>The child nodes with their field indexes, so that an absent field's node is not read; -1 for an inlined struct.</summary>
    public (int Number, int FieldIndex, WireNode Node)[] InOrder =>
        field ??= [.. _inner.Select(static p => (p.Key, p.Value.Field is null ? -1 : p.Value.FieldIndex, p.Value))];

    public bool IsEmpty => _inner.Count == 0;

    private WireNode?[] ByNumber => field ??= [.. Enumerable.Range(0, _inner.Keys.LastOrDefault() + 1).Select(_inner.GetValueOrDefault)];

    public static WireNode Of(IReadOnlyList<FieldSchema> fields)
    {
        WireNode root = new();
        for (int index = 0; index < fields.Count; index++)
        {
            if (fields[index].Wire is not { } place)
            {
                continue;
            }

            WireNode at = root;
            foreach (int number in place.Path)
            {
                at = at._inner.TryGetValue(number, out WireNode? next) ? next : at._inner[number] = new WireNode();
            }

            (at.Field, at.FieldIndex) = (fields[index], index);
        }

        return root;
    }

    public WireNode? Find(int number) => (uint)number < ByNumber.Length ? ByNumber[number] : null;
}
