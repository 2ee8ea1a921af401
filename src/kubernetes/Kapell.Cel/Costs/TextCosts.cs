using Kapell.Cel.Values;

namespace Kapell.Cel.Costs;

/// <summary>The costs of the functions that scan or parse strings. Ten characters cost one unit.</summary>
internal static class TextCosts
{
    private const double PerPatternCharacter = 0.25;
    private const int NamedPatternMax = 128;
    private const int FormatNameMax = 64;
    private const ulong AddressBytesMax = 16;

    public static readonly CallCost Parse = CallCost.BySizes(static (text, _) => Scan(text));
    public static readonly CallCost ParseAndPrint = CallCost.BySizes(static (text, _) => Scan(text, 2));
    public static readonly CallCost Copy = Converts(static size => size);
    public static readonly CallCost Encode = Converts(static size => size with { Max = unchecked(size.Max * 4) }).IfStatic();
    public static readonly CallCost Decode = Converts(static size => size with { Min = size.Min / 4 }).IfStatic();
    public static readonly CallCost Quote = Converts(static size => unchecked(new Size(size.Min + 2, (size.Max * 2) + 2)));
    public static readonly CallCost Order = CallCost.BySizes(static (a, b) => Scan(Math.Min(a, b))).IfStatic();
    public static readonly CallCost Equality = new(EstimateEquality, static a => CelValues.IsOpaque(a[0]) ? 1 : Order.Actual(a));
    public static readonly CallCost Contains = CallCost.BySizes(static (a, b) => Size.Multiply(Scan(a), Scan(b)));
    public static readonly CallCost Matches = CallCost.BySizes(Matching);
    public static readonly CallCost Find = CallCost.BySizes(Matching, static a => a[0].Size with { Min = 0 });
    public static readonly CallCost Replace = CallCost.BySizes(static (text, _) => Scan(text, 2), static a => Replaced(a));

    // cel-go estimates by the prefix, but charges by the string.
    public static readonly CallCost Affix = new(static a => (Scan(a[1].Size.Max), null), static a => Scan(a.SizeOf(0)));

    public static readonly CallCost Concatenate =
        CallCost.BySizes(static (a, b) => Scan(Size.Add(a, b)), static a => a[0].Size + a[1].Size).IfStatic();

    public static readonly CallCost Split = CallCost.BySizes(static (text, _) => Scan(text, 2),
        static a => new Size(0, a is [_, _, { Number: long most }] ? unchecked((ulong)most) : a[0].Size.Max));

    public static readonly CallCost Join = new(EstimateJoin, static a =>
        Scan((ulong)a.List(0).Sum(CelValues.SizeOf) + (a.Count == 1 ? 0 : a.SizeOf(1) * (Math.Max(1, a.SizeOf(0)) - 1)), 2));

    public static readonly CallCost Validate = new(
        static a => (Size.Scale(Scan(a[1].Size.Max), NamedPatternMax * PerPatternCharacter), null),
        static a => Matching(a.SizeOf(1), (ulong)a.Get<NamedFormat>(0).PatternLength));

    // Every two characters of a selector can be a requirement, which is an object with a list.
    public static readonly CallCost Selector = CallCost.BySizes(static (_, text) =>
        Size.Add(CallCost.NewList + Scan(text), Size.Multiply(Size.Scale(text, 0.5), CallCost.NewList + CallCost.NewObject)));

    public static ulong Scan(ulong size, int times = 1) => Size.Scale(size, times * 0.1);

    /// <summary>The cost of containsIP, or with <paramref name="masks"/> of containsCIDR.</summary>
    public static CallCost InRange(bool masks, bool parses)
    {
        ulong Of(ulong range, ulong text) => Scan(2 * range) + (masks ? Scan(range) + 1 : 0) + (parses ? Scan(text) : 0);
        return new(a => (Of(AddressBytesMax, a[1].Size.Max), null), a => Of(a.SizeOf(0), a.SizeOf(1)));
    }

    private static CallCost Converts(Func<Size, Size> result) => CallCost.BySizes(static (text, _) => Scan(text), a => result(a[0].Size));

    // Add 1 to the string's size, because matching costs something even for an empty string.
    private static ulong Matching(ulong text, ulong pattern) =>
        Size.Multiply(Scan(Size.Add(text, 1)), Size.Scale(pattern, PerPatternCharacter));

    private static (ulong, Size?) EstimateEquality(Estimate[] a) => a[0].Type.Kind switch
    {
        _ when a[0].Type.Kind != a[1].Type.Kind => Order.WorstCase(a),
        TypeKind.IP or TypeKind.Cidr or TypeKind.Quantity or TypeKind.Semver or TypeKind.Receiver => (1, null),
        TypeKind.Format => (Scan(FormatNameMax), null),
        TypeKind.Url => (Scan(a[1].KnownSize?.Max ?? 1), null),
        _ => Order.WorstCase(a),
    };

    private static (ulong, Size?) EstimateJoin(Estimate[] a)
    {
        Size count = a[0].Size, gaps = new(Math.Max(1, count.Min) - 1, Math.Max(1, count.Max) - 1);
        Size joined = (a[0].Type.IsUnknown ? default : count * a[0].ItemSize) + (a.Length == 1 ? default : a[1].Size * gaps);
        return (Scan(joined.Max), joined);
    }

    private static Size Replaced(Estimate[] a)
    {
        static ulong Length(ulong text, ulong old, ulong made, bool isBoundByText) => old switch
        {
            0 => Size.Add(Size.Multiply(Size.Add(text, 1), made), text),
            _ when isBoundByText => text,
            _ => Size.Multiply((ulong)Math.Ceiling((double)text / old), made),
        };

        (Size text, Size old, Size made) = (a[0].Size, a[1].Size, a[2].Size);
        return new Size(Length(text.Min, old.Max, made.Min, old.Max <= made.Min), Length(text.Max, old.Min, made.Max, made.Max <= old.Min));
    }
}
