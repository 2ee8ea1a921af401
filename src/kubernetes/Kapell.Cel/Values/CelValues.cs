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

    public static bool Same(object? a, object? b, Budget budget) => Equality(a, b, budget) == true;

    /// <returns>Null if a custom resource's list or map meets a value of another kind.</returns>
    public static bool? Equality(object? a, object? b, Budget budget)
    {
        budget.Work(Budget.PerItem + (a switch { string text => text.Length, byte[] bytes => bytes.Length, _ => 0 } >> 6));
        return (a, b) switch
        {
            (string x, _) => x.Equals(b),
            (KeyedList x, IReadOnlyList<object?> y) => x.HasSameItems(y, budget),
            (IReadOnlyList<object?> x, IReadOnlyList<object?> y) => x.Count == y.Count ? All(a, x.Zip(y), budget) : false,
            (CelMap x, CelMap y) => x.Count == y.Count ? All(a, Entries(x, y), budget) : false,
            (CelOptional x, CelOptional y) => x.HasValue == y.HasValue ? Equality(x.Value, y.Value, budget) : false,
            (_, not null) when JsonValues.ReadingOf(a) is { AllowsMixedKinds: false } reading => NoteMixedKinds(reading),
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

    /// <summary>Pairs the values by key. A key that the second map lacks gives an unequal pair.</summary>
    private static IEnumerable<(object?, object?)> Entries(CelMap a, CelMap b) =>
        a.Keys.Select(key => b.TryGet(key, out object? other) ? (a.At(key), other) : (true, false));

    // As upstream, a list or map that the expression has made passes over an incomparable pair.
    private static bool? All(object? holder, IEnumerable<(object?, object?)> pairs, Budget budget)
    {
        foreach ((object? a, object? b) in pairs)
        {
            bool? equality = Equality(a, b, budget);
            if (equality == false || (equality is null && JsonValues.ReadingOf(holder) is not null))
            {
                return equality;
            }
        }

        return true;
    }

    private static bool? NoteMixedKinds(StrictReading reading)
    {
        reading.HasMixedKinds = true;
        return null;
    }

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
