using System.Net;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Cel.Values;

/// <summary>Equality and ordering of values, as cel-spec defines them. Numbers are compared by value across int, uint and double.</summary>
internal static class CelValues
{
    /// <summary>The result of <see cref="Compare"/> if a number is NaN: neither less, equal nor greater.</summary>
    internal const int Unordered = 2;

    /// <summary>True for a value of one of Kubernetes' own types.</summary>
    public static bool IsOpaque(object? value) => CelTypes.KindOf(value) >= TypeKind.Quantity;

    /// <summary>Returns the number of code points, bytes, items or entries; 1 for other values.</summary>
    public static long SizeOf(object? value) => value switch
    {
        string s => s.AsSpan().ContainsAnyInRange('\ud800', '\udfff') ? s.EnumerateRunes().Count() : s.Length,
        byte[] bytes => bytes.Length,
        IReadOnlyList<object?> list => list.Count,
        CelMap map => map.Count,
        CelOptional { Value: not CelOptional } optional => SizeOf(optional.Value),
        IPAddress ip => ip.GetAddressBytes().Length,
        Cidr range => (range.Network.PrefixLength + 7) / 8,
        _ => 1,
    };

    public static bool Same(object? a, object? b, Budget budget)
    {
        budget.Work(Budget.PerItem + (a switch { string text => text.Length, byte[] bytes => bytes.Length, _ => 0 } >> 6));
        return (a, b) switch
        {
            (string x, _) => x.Equals(b),
            (KeyedList x, IReadOnlyList<object?> y) => x.HasSameItems(y, budget),
            (IReadOnlyList<object?> x, IReadOnlyList<object?> y) => x.Count == y.Count && SameItems(x, y, budget),
            (CelMap x, CelMap y) => x.Count == y.Count && SameEntries(x, y, budget),
            (CelOptional x, CelOptional y) => x.HasValue == y.HasValue && Same(x.Value, y.Value, budget),
            _ => SameScalar(a, b),
        };
    }

    public static bool SameItems(IEnumerable<object?> a, IEnumerable<object?> b, Budget budget) =>
        a.Zip(b).All(pair => Same(pair.First, pair.Second, budget));

    public static bool SameScalar(object? a, object? b) => (a, b) switch
    {
        (GoUrl or Uri, GoUrl or Uri) => a.ToString() == b.ToString(),
        _ => Compare(a, b) is int order ? order == 0 : Equals(a, b),
    };

    private static bool SameEntries(CelMap a, CelMap b, Budget budget) =>
        a.Keys.All(key => b.TryGet(key, out object? other) && Same(a.At(key), other, budget));

    /// <summary>Compares two values: -1, 0, 1 or <see cref="Unordered"/>; null if their types have no ordering.</summary>
    public static int? Compare(object? a, object? b) => (a, b) switch
    {
        (long or ulong or double, long or ulong or double) => CompareNumbers(a, b),
        (string x, string y) => Math.Sign(CompareTexts(x, y)),
        (bool x, bool y) => x.CompareTo(y),
        (byte[] x, byte[] y) => Math.Sign(x.AsSpan().SequenceCompareTo(y)),
        (TimeSpan or CelDuration, TimeSpan or CelDuration) => CelDuration.From(a).Nanoseconds.CompareTo(CelDuration.From(b).Nanoseconds),
        (DateTimeOffset or CelTimestamp, DateTimeOffset or CelTimestamp) =>
            CelTimestamp.From(a).Nanoseconds.CompareTo(CelTimestamp.From(b).Nanoseconds),
        (Quantity or CelQuantity, Quantity or CelQuantity) => Math.Sign(CelQuantity.From(a).Value.CompareTo(CelQuantity.From(b).Value)),
        _ => null,
    };

    // Compare by code points; .NET's ordinal comparison uses UTF-16 code units.
    private static int CompareTexts(string a, string b)
    {
        int i = a.AsSpan().CommonPrefixLength(b);
        if (i == a.Length || i == b.Length)
        {
            return a.Length.CompareTo(b.Length);
        }

        return char.IsSurrogate(a[i]) == char.IsSurrogate(b[i]) ? a[i].CompareTo(b[i]) : char.IsSurrogate(a[i]) ? 1 : -1;
    }

    private static int CompareNumbers(object a, object b)
    {
        if (a is double || b is double)
        {
            double x = ToDouble(a);
            double y = ToDouble(b);
            return double.IsNaN(x) || double.IsNaN(y) ? Unordered : x.CompareTo(y);
        }

        return ToDecimal(a).CompareTo(ToDecimal(b));
    }

    private static double ToDouble(object number) => number switch { long l => l, ulong u => u, _ => (double)number };

    private static decimal ToDecimal(object number) => number is long l ? l : (ulong)number;
}
