using Kapell.Cel.Values;

namespace Kapell.Cel.Functions;

/// <summary>The arithmetic, comparison and membership operators. Integer overflow is an error; it never wraps around.</summary>
internal static class Operators
{
    public static object? Apply(string op, object? a, object? b)
    {
        switch (op)
        {
            case "_==_":
                return CelValues.Same(a, b);
            case "_!=_":
                return !CelValues.Same(a, b);
            case "@in":
                return In(a, b);
            case "_<_" or "_<=_" or "_>_" or "_>=_":
                int order = CelValues.Compare(a, b) ?? throw CelException.NoOverload(op, a, b);
                return order != CelValues.Unordered
                    && op switch { "_<_" => order < 0, "_<=_" => order <= 0, "_>_" => order > 0, _ => order >= 0 };
            default:
                return Arithmetic(op, a, b);
        }
    }

    public static object Negate(object? value) => value switch
    {
        long.MinValue => throw new CelException("integer overflow"),
        long l => -l,
        double d => -d,
        TimeSpan t => -t,
        _ => throw CelException.NoOverload("-_", value),
    };

    private static bool In(object? item, object? container) => container switch
    {
        IReadOnlyList<object?> list => list.Any(i => CelValues.Same(i, item)),
        CelMap map => item is not null && map.TryGet(item, out _),
        _ => throw CelException.NoOverload("@in", item, container),
    };

    /// <summary>Refuses a duration that does not fit into 64-bit nanoseconds (about 292 years).</summary>
    private static TimeSpan Bounded(TimeSpan duration) =>
        Math.Abs(duration.TotalSeconds) * 1e9 < long.MaxValue ? duration : throw new CelException("duration overflow");

    private static object? Arithmetic(string op, object? a, object? b)
    {
        try
        {
            checked
            {
                return (op, a, b) switch
                {
                    ("_+_", long x, long y) => x + y,
                    ("_-_", long x, long y) => x - y,
                    ("_*_", long x, long y) => x * y,
                    ("_/_", long x, long y) => y == 0 ? throw new CelException("division by zero") : x / y,
                    ("_%_", long x, long y) => y == 0 ? throw new CelException("modulus by zero") : y == -1 ? 0L : x % y,
                    ("_+_", ulong x, ulong y) => x + y,
                    ("_-_", ulong x, ulong y) => x - y,
                    ("_*_", ulong x, ulong y) => x * y,
                    ("_/_", ulong x, ulong y) => y == 0 ? throw new CelException("division by zero") : x / y,
                    ("_%_", ulong x, ulong y) => y == 0 ? throw new CelException("modulus by zero") : x % y,
                    ("_+_", double x, double y) => x + y,
                    ("_-_", double x, double y) => x - y,
                    ("_*_", double x, double y) => x * y,
                    ("_/_", double x, double y) => x / y,
                    ("_+_", string x, string y) => x + y,
                    ("_+_", byte[] x, byte[] y) => (byte[])[.. x, .. y],
                    ("_+_", KeyedList x, IReadOnlyList<object?> y) => x.Merge(y),
                    ("_+_", IReadOnlyList<object?> x, IReadOnlyList<object?> y) => (object?[])[.. x, .. y],
                    ("_+_", TimeSpan x, TimeSpan y) => Bounded(x + y),
                    ("_-_", TimeSpan x, TimeSpan y) => Bounded(x - y),
                    ("_+_", DateTimeOffset x, TimeSpan y) => x + y,
                    ("_+_", TimeSpan x, DateTimeOffset y) => y + x,
                    ("_-_", DateTimeOffset x, TimeSpan y) => x - y,
                    ("_-_", DateTimeOffset x, DateTimeOffset y) => Bounded(x - y),
                    _ => throw CelException.NoOverload(op, a, b),
                };
            }
        }
        catch (Exception e) when (e is OverflowException or ArgumentOutOfRangeException)
        {
            throw new CelException(a is DateTimeOffset or TimeSpan ? "timestamp overflow" : a is ulong ? "unsigned integer overflow"
                : "integer overflow");
        }
    }
}
