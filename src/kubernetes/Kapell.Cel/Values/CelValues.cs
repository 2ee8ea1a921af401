using Kapell.Machinery;

namespace Kapell.Cel.Values;

/// <summary>Equality and ordering of values, as cel-spec defines them. Numbers are compared by value across int, uint and double.</summary>
internal static class CelValues
{
    /// <summary>The result of <see cref="Compare"/> if a number is NaN: neither less, equal nor greater.</summary>
    internal const int Unordered = 2;

    public static bool Same(object? a, object? b)
    {
        switch (a, b)
        {
            case (null, null):
                return true;
            case (long or ulong or double, long or ulong or double):
                return CompareNumbers(a, b) == 0;
            case (byte[] x, byte[] y):
                return x.AsSpan().SequenceEqual(y);
            case (KeyedList x, IReadOnlyList<object?> y):
                return x.HasSameItems(y);
            case (IReadOnlyList<object?> x, IReadOnlyList<object?> y):
                return x.Count == y.Count && x.Zip(y).All(p => Same(p.First, p.Second));
            case (CelMap x, CelMap y):
                return x.Count == y.Count
                    && x.Keys.All(k => x.TryGet(k, out object? left) && y.TryGet(k, out object? right) && Same(left, right));
            case (CelOptional x, CelOptional y):
                return x.HasValue == y.HasValue && Same(x.Value, y.Value);
            default:
                return a is not null && a.Equals(b);
        }
    }

    /// <summary>Compares two values: -1, 0, 1 or <see cref="Unordered"/>; null if their types have no ordering.</summary>
    public static int? Compare(object? a, object? b) => (a, b) switch
    {
        (long or ulong or double, long or ulong or double) => CompareNumbers(a, b),
        (string x, string y) => Math.Sign(CompareTexts(x, y)),
        (bool x, bool y) => x.CompareTo(y),
        (byte[] x, byte[] y) => Math.Sign(x.AsSpan().SequenceCompareTo(y)),
        (TimeSpan x, TimeSpan y) => x.CompareTo(y),
        (DateTimeOffset x, DateTimeOffset y) => x.CompareTo(y),
        (Quantity x, Quantity y) => Math.Sign(x.CompareTo(y)),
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
