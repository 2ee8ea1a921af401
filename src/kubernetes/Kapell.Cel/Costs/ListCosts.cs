using System.Text;
using Kapell.Cel.Values;

namespace Kapell.Cel.Costs;

/// <summary>The costs of the functions on lists.</summary>
/// <remarks>cel-go: ext/lists.go, ext/sets.go</remarks>
internal static class ListCosts
{
    public static readonly CallCost Concatenate = new(static a => (1, a[0].Size + a[1].Size), static _ => 1);
    public static readonly CallCost In = CallCost.BySizes(static (_, list) => list).IfStatic();
    public static readonly CallCost Traverse = new(static a => (EstimateTraversal(a[0]), null), static a => Traversal(a[0], a.Budget));
    public static readonly CallCost Reverse = new(static a => Allocates(a[0].Size), static a => Allocated(a.SizeOf(0)));

    public static readonly CallCost Range =
        new(static a => Allocates(Exactly(NumberOr(a[0], ulong.MaxValue))), static a => Allocated(Math.Max(0, a.Int(0))));

    public static readonly CallCost Slice = new(
        static a => Allocates(Exactly(unchecked(NumberOr(a[2], a[0].Size.Max) - NumberOr(a[1], 0)))),
        static a => Allocated(Math.Clamp((double)a.Int(2) - a.Int(1), 0, a.SizeOf(0))));

    public static readonly CallCost Flatten = new(
        static a => Allocates(a[0].Size, a.Length == 1 ? 1 : NumberOr(a[1], ulong.MaxValue)),
        static a => Allocated((double)a.SizeOf(0) * (a.Count == 1 ? 1 : a.Int(1))));

    /// <summary>The cost of comparing each item of one list with each of another.</summary>
    public static CallCost Pairs(int times) => CallCost.BySizes((a, b) => Size.Add(Size.Scale(Size.Multiply(a, b), times), 1));

    /// <summary>The cost of comparing the items of the last argument with each other.</summary>
    public static CallCost SelfCompare(bool ofText) => new CallCost(
        a => Allocates(a[^1].Size * a[^1].Size, ofText ? 2.1 : 2),
        static a => Allocated(Math.Pow(a.SizeOf(a.Count - 1), 2) * (a.List(a.Count - 1) is [string or byte[], ..] ? 2.1 : 2))).IfStatic();

    private static (ulong, Size?) Allocates(Size size, double factor = 1) => (Size.Add(size.Cost(factor), CallCost.NewList + 1), size);

    private static ulong Allocated(double items) => Size.Add((ulong)items, CallCost.NewList + 1);

    private static Size Exactly(ulong size) => new(size, size);

    private static ulong NumberOr(Estimate argument, ulong otherwise) => argument.Number is long n ? (ulong)Math.Max(0, n) : otherwise;

    private static ulong EstimateTraversal(Estimate target) => target.Type.Parameters switch
    {
        [] => TextCosts.Scan(target.Size.Max),
        [{ Kind: TypeKind.String or TypeKind.Bytes }] => Size.Multiply(target.Size.Max, 1 + TextCosts.Scan(target.ItemSize.Max)),
        _ => target.Size.Max,
    };

    private static ulong Traversal(object? value, Budget budget)
    {
        budget.Work(Budget.PerItem);
        return value switch
        {
            string text => (ulong)Encoding.UTF8.GetByteCount(text) / 10,
            byte[] bytes => (ulong)bytes.Length / 10,
            IReadOnlyList<object?> list => list.Aggregate(0UL, (sum, item) => sum + Traversal(item, budget)),
            CelMap map => map.Keys.Aggregate(0UL, (sum, key) => sum + Traversal(key, budget) + Traversal(map.At(key), budget)),
            _ => 1,
        };
    }
}
