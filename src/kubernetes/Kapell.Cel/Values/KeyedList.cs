using System.Collections;
using System.Globalization;

namespace Kapell.Cel.Values;

/// <summary>A list whose <c>x-kubernetes-list-type</c> is set or map. As a left operand it ignores order, and merges by key.</summary>
/// <param name="fields">The fields that identify an item; null for a set, whose items are their own keys.</param>
/// <remarks>Kubernetes: apiserver/pkg/cel/common/values.go</remarks>
internal sealed class KeyedList(IReadOnlyList<object?> items, IEnumerable<string>? fields) : IReadOnlyList<object?>
{
    public IReadOnlyList<object?> Items => items;

    public int Count => items.Count;

    public object? this[int index] => items[index];

    public bool HasSameItems(IReadOnlyList<object?> other, Budget budget)
    {
        IEnumerable<object?> Sorted(IReadOnlyList<object?> list) => list.OrderBy(item => KeyOf(item, budget), StringComparer.Ordinal);
        return Count == other.Count && CelValues.SameItems(Sorted(items), Sorted(other), budget);
    }

    /// <summary>Replaces the items whose keys the other list has, and appends its other items.</summary>
    public KeyedList Merge(IReadOnlyList<object?> other, Budget budget) =>
        new([.. items.Concat(other).GroupBy(item => KeyOf(item, budget)).Select(static same => same.Last())], fields);

    public IEnumerator<object?> GetEnumerator() => items.GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();

    private static string Text(object? value, Budget budget)
    {
        budget.Work(Budget.PerItem);
        string key = value switch
        {
            string text => $"{text.Length}:{text}",
            byte[] bytes => Convert.ToHexString(bytes),
            DateTimeOffset or CelTimestamp => $"{CelTimestamp.From(value).Nanoseconds}",
            IReadOnlyList<object?> list => $"[{string.Join(',', list.Select(item => Text(item, budget)))}]",
            CelMap map => Text(map, map.Keys.OrderBy(name => Text(name, budget), StringComparer.Ordinal), budget),
            CelOptional optional => Text(optional.Value, budget),
            _ => Convert.ToString(value, CultureInfo.InvariantCulture) ?? "",
        };
        budget.Work(2L * key.Length);
        return key;
    }

    private static string Text(CelMap map, IEnumerable<object> keys, Budget budget) =>
        $"({string.Join(',', keys.Select(key => Text(key, budget) + Text(map.At(key), budget)))})";

    private string KeyOf(object? item, Budget budget) =>
        fields is not null && item is CelMap map ? Text(map, fields, budget) : Text(item, budget);
}
