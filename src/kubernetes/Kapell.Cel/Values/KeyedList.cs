using System.Collections;
using System.Globalization;

namespace Kapell.Cel.Values;

/// <summary>A list whose <c>x-kubernetes-list-type</c> is set or map. As a left operand it ignores order, and merges by key.</summary>
/// <param name="fields">The fields that identify an item; null for a set, whose items are their own keys.</param>
/// <remarks>Kubernetes: apiserver/pkg/cel/common/values.go</remarks>
internal sealed class KeyedList(IReadOnlyList<object?> items, IEnumerable<string>? fields) : IReadOnlyList<object?>
{
    public int Count => items.Count;

    public object? this[int index] => items[index];

    public bool HasSameItems(IReadOnlyList<object?> other) => Count == other.Count
        && items.OrderBy(KeyOf, StringComparer.Ordinal).Zip(other.OrderBy(KeyOf, StringComparer.Ordinal))
            .All(static pair => CelValues.Same(pair.First, pair.Second));

    /// <summary>Replaces the items whose keys the other list has, and appends its other items.</summary>
    public KeyedList Merge(IReadOnlyList<object?> other) =>
        new([.. items.Concat(other).GroupBy(KeyOf).Select(static same => same.Last())], fields);

    public IEnumerator<object?> GetEnumerator() => items.GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();

    private static string Text(object? value) => value switch
    {
        string text => $"{text.Length}:{text}",
        byte[] bytes => Convert.ToHexString(bytes),
        DateTimeOffset time => Text(time.UtcTicks),
        IReadOnlyList<object?> list => $"[{string.Join(',', list.Select(Text))}]",
        CelMap map => Text(map, map.Keys.OrderBy(Text, StringComparer.Ordinal)),
        _ => Convert.ToString(value, CultureInfo.InvariantCulture) ?? "",
    };

    private static string Text(CelMap map, IEnumerable<object> keys) =>
        $"({string.Join(',', keys.Select(key => Text(key) + Text(map.TryGet(key, out object? value) ? value : null)))})";

    private string KeyOf(object? item) => fields is not null && item is CelMap map ? Text(map, fields) : Text(item);
}
