namespace Kapell.Cel.Values;

/// <summary>
/// The range of a value's size in characters, bytes, items or entries. Sums and products saturate instead of overflowing.
/// </summary>
/// <remarks>cel-go: checker.SizeEstimate</remarks>
internal readonly record struct Size(ulong Min, ulong Max)
{
    public static readonly Size Unknown = new(0, ulong.MaxValue);

    public static Size Exactly(long size) => new((ulong)size, (ulong)size);

    public static Size operator +(Size a, Size b) => new(Add(a.Min, b.Min), Add(a.Max, b.Max));

    public static Size operator *(Size a, Size b) => new(Multiply(a.Min, b.Min), Multiply(a.Max, b.Max));

    public Size Union(Size other) => new(Math.Min(Min, other.Min), Math.Max(Max, other.Max));

    /// <summary>Returns the cost of traversing the largest value, rounded up.</summary>
    public ulong Cost(double perUnit) => Scale(Max, perUnit);

    public static ulong Add(ulong a, ulong b) => a > ulong.MaxValue - b ? ulong.MaxValue : a + b;

    public static ulong Multiply(ulong a, ulong b) => b != 0 && a > ulong.MaxValue / b ? ulong.MaxValue : a * b;

    public static ulong Scale(ulong a, double factor)
    {
        double product = Math.Ceiling(a * factor);
        return product >= ulong.MaxValue ? ulong.MaxValue : (ulong)product;
    }
}
