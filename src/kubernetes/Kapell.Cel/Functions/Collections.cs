using System.Globalization;
using Kapell.Cel.Values;

namespace Kapell.Cel.Functions;

/// <summary>
/// The functions of lists: Kubernetes' own, cel-go's lists and sets extensions, and those of its math extension that take lists.
/// </summary>
internal static class Collections
{
    private const int RangeMax = 1_000_000;

    public static object? Global(string name, object?[] a) => (name, a) switch
    {
        ("sets.contains", [IReadOnlyList<object?> x, IReadOnlyList<object?> y]) => Contains(x, y),
        ("sets.equivalent", [IReadOnlyList<object?> x, IReadOnlyList<object?> y]) => Contains(x, y) && Contains(y, x),
        ("sets.intersects", [IReadOnlyList<object?> x, IReadOnlyList<object?> y]) => x.Any(i => y.Any(j => CelValues.Same(i, j))),
        ("math.greatest", [IReadOnlyList<object?> x]) => Extreme(x, 1),
        ("math.least", [IReadOnlyList<object?> x]) => Extreme(x, -1),
        ("math.greatest", { Length: > 0 }) => Extreme(a, 1),
        ("math.least", { Length: > 0 }) => Extreme(a, -1),
        ("math.abs", [long x]) => x == long.MinValue ? throw new CelException("integer overflow") : Math.Abs(x),
        ("math.abs", [double x]) => Math.Abs(x),
        ("math.ceil", [double x]) => Math.Ceiling(x),
        ("math.floor", [double x]) => Math.Floor(x),
        ("math.round", [double x]) => Math.Round(x, MidpointRounding.AwayFromZero),
        ("lists.range", [long n and >= 0 and <= RangeMax]) => Enumerable.Range(0, (int)n).Select(i => (object?)(long)i).ToArray(),
        _ => null,
    };

    public static object? Member(string name, IReadOnlyList<object?> list, object?[] a) => (name, a) switch
    {
        ("isSorted", []) => list.Zip(list.Skip(1)).All(p => Order(p.First, p.Second) <= 0),
        ("sum", []) => list.Count == 0 ? 0L : list.Skip(1).Aggregate(list[0], (sum, i) => Operators.Apply("_+_", sum, i)),
        ("min", []) => list.Count == 0 ? throw new CelException("min called on empty list") : Extreme(list, -1),
        ("max", []) => list.Count == 0 ? throw new CelException("max called on empty list") : Extreme(list, 1),
        ("indexOf", [var x]) => (long)Array.FindIndex([.. list], i => CelValues.Same(i, x)),
        ("lastIndexOf", [var x]) => (long)Array.FindLastIndex([.. list], i => CelValues.Same(i, x)),
        ("join", []) => Join(list, ""),
        ("join", [string by]) => Join(list, by),
        ("reverse", []) => list.Reverse().ToArray(),
        ("distinct", []) => Distinct(list),
        ("flatten", []) => list.SelectMany(i => i as IReadOnlyList<object?> ?? [i]).ToArray(),
        ("sort", []) => list.Order(Comparer<object?>.Create(Order)).ToArray(),
        ("slice", [long from, long to]) => from >= 0 && from <= to && to <= list.Count
            ? list.Skip((int)from).Take((int)(to - from)).ToArray()
            : throw new CelException(
                string.Create(CultureInfo.InvariantCulture, $"cannot slice({from}, {to}), list is length {list.Count}")),
        _ => null,
    };

    private static bool Contains(IReadOnlyList<object?> all, IReadOnlyList<object?> some) =>
        some.All(i => all.Any(j => CelValues.Same(i, j)));

    private static int Order(object? a, object? b) => CelValues.Compare(a, b) ?? throw CelException.NoOverload("_<_", a, b);

    private static object Extreme(IReadOnlyList<object?> list, int sign) =>
        list.Aggregate((best, i) => Order(i, best) * sign > 0 ? i : best) ?? Library.Null;

    private static string Join(IReadOnlyList<object?> list, string by) =>
        string.Join(by, list.Select(i => i as string ?? throw CelException.NoOverload("join", list)));

    private static object?[] Distinct(IReadOnlyList<object?> list)
    {
        List<object?> seen = [];
        foreach (object? item in list)
        {
            if (!seen.Any(s => CelValues.Same(s, item)))
            {
                seen.Add(item);
            }
        }

        return [.. seen];
    }
}
