using Kapell.Cel.Costs;
using Kapell.Cel.Values;

namespace Kapell.Cel.Functions;

/// <summary>The functions of lists: Kubernetes' own, and cel-go's lists and sets extensions.</summary>
internal static class Collections
{
    public static IEnumerable<Overload> Overloads() =>
    [
        .. Operators.OrderedTypes.SelectMany(static type => Ordered(type)),
        new(".sum(list(int)) int", a => Sum(a.List(0), 0L, a.Budget), ListCosts.Traverse),
        new(".sum(list(uint)) uint", a => Sum(a.List(0), 0UL, a.Budget), ListCosts.Traverse),
        new(".sum(list(double)) double", a => Sum(a.List(0), 0.0, a.Budget), ListCosts.Traverse),
        new(".sum(list(duration)) duration", a => Sum(a.List(0), TimeSpan.Zero, a.Budget), ListCosts.Traverse),
        new(".indexOf(list(T), T) int", a => IndexOf(a.List(0), a[1], a.Budget), ListCosts.Traverse),
        new(".lastIndexOf(list(T), T) int", a => (long)Array.FindLastIndex([.. a.List(0)], i => CelValues.Same(i, a[1], a.Budget)),
            ListCosts.Traverse),
        new("sets.contains(list(T), list(T)) bool", a => Contains(a, 0, 1), ListCosts.Pairs(1)),
        new("sets.equivalent(list(T), list(T)) bool", a => Contains(a, 0, 1) && Contains(a, 1, 0), ListCosts.Pairs(2)),
        new("sets.intersects(list(T), list(T)) bool", a => a.List(0).Any(i => IndexOf(a.List(1), i, a.Budget) >= 0), ListCosts.Pairs(1)),
        new("lists.range(int) list(int)", Range, ListCosts.Range),
        new(".reverse(list(T)) list(T)", a => a.List(0).Reverse().ToArray(), ListCosts.Reverse),
        new(".distinct(list(T)) list(T)", Distinct, ListCosts.SelfCompare(ofText: false)),
        new(".slice(list(T), int, int) list(T)", a => Slice(a.List(0), a.Int(1), a.Int(2)), ListCosts.Slice),
        new(".flatten(list(list(T))) list(T)", a => Flatten(a.List(0), 1, a.Budget), ListCosts.Flatten),
        new(".flatten(list(dyn), int) list(dyn)", a => Flatten(a.List(0), a.Int(1), a.Budget), ListCosts.Flatten),
    ];

    /// <summary>Returns the overloads for lists of a type with an ordering.</summary>
    public static Overload[] Ordered(string type, bool isStoredOnly = false)
    {
        CallCost sorting = ListCosts.SelfCompare(ofText: type is "string" or "bytes");
        Overload Row(string signature, Func<Arguments, object?> run, CallCost cost) =>
            new(signature, run, cost) { IsStoredOnly = isStoredOnly };
        return
        [
            Row($".isSorted(list({type})) bool", a => !a.List(0).Zip(a.List(0).Skip(1), Order).Contains(1), ListCosts.Traverse),
            Row($".min(list({type})) {type}", a => Extreme(a.List(0), "min"), ListCosts.Traverse),
            Row($".max(list({type})) {type}", a => Extreme(a.List(0), "max"), ListCosts.Traverse),
            Row($".sort(list({type})) list({type})", a => Sort(a.List(0), a.List(0)), sorting),
            Row($".@sortByAssociatedKeys(list(T), list({type})) list(T)", a => Sort(a.List(0), a.List(1)), sorting),
        ];
    }

    public static long IndexOf(IReadOnlyList<object?> list, object? item, Budget budget)
    {
        budget.Work(Budget.PerItem);
        for (int i = 0; i < list.Count; i++)
        {
            if (CelValues.Same(list[i], item, budget))
            {
                return i;
            }
        }

        return -1;
    }

    public static object? Sum(IEnumerable<object?> items, object? start, Budget budget) => items.Aggregate(start, (sum, item) =>
    {
        object?[] terms = [sum, item];
        Overload add = Array.Find(Library.Find("_+_", isMember: false, 2), o => o.Accepts(terms))
            ?? throw CelException.NoOverload("_+_", terms);
        return add.Run(new Arguments(terms, budget));
    });

    public static object? Extreme(IReadOnlyList<object?> list, string function)
    {
        if (list.Count == 0)
        {
            throw new CelException($"{function} called on empty list");
        }

        return list.Aggregate((best, item) => Order(item, best) == (function == "max" ? 1 : -1) ? item : best);
    }

    // Kubernetes passes over two items of different types, as long as each type has an ordering.
    private static int? Order(object? a, object? b) => CelValues.Compare(a, b)
        ?? (CelValues.Compare(a, a) is null || CelValues.Compare(b, b) is null ? throw CelException.NoOverload("_<_", a, b) : null);

    private static bool Contains(Arguments a, int all, int some) => a.List(some).All(item => IndexOf(a.List(all), item, a.Budget) >= 0);

    private static object?[] Range(Arguments a)
    {
        long count = Math.Clamp(a.Int(0), 0, int.MaxValue);
        a.Budget.Work(4 * Budget.PerItem * count);
        return [.. Enumerable.Range(0, (int)count).Select(static i => (long)i)];
    }

    private static object?[] Slice(IReadOnlyList<object?> list, long from, long to)
    {
        if (from < 0 || from > to || to > list.Count)
        {
            throw new CelException($"cannot slice({from}, {to}), list is length {list.Count}");
        }

        return [.. Enumerable.Range((int)from, (int)(to - from)).Select(i => list[i])];
    }

    private static object?[] Sort(IReadOnlyList<object?> list, IReadOnlyList<object?> keys)
    {
        if (keys.DistinctBy(CelTypes.KindOf).Count() > 1)
        {
            throw new CelException("list elements must have the same type");
        }

        Comparer<object?> order = Comparer<object?>.Create(static (a, b) => a is double x ? x.CompareTo(b) : CelValues.Compare(a, b) ?? 0);
        return [.. list.Zip(keys).OrderBy(static pair => pair.Second, order).Select(static pair => pair.First)];
    }

    private static object?[] Flatten(IReadOnlyList<object?> list, long depth, Budget budget)
    {
        if (depth < 0)
        {
            throw new CelException("level must be non-negative");
        }

        budget.Work(4L * Budget.PerItem * list.Count);
        return [.. list.SelectMany(item => depth > 0 && item is IReadOnlyList<object?> inner ? Flatten(inner, depth - 1, budget) : [item])];
    }

    private static object?[] Distinct(Arguments a)
    {
        List<object?> seen = [];
        foreach (object? item in a.List(0))
        {
            if (IndexOf(seen, item, a.Budget) < 0)
            {
                seen.Add(item);
            }
        }

        return [.. seen];
    }
}
