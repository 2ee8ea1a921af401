namespace Kapell.Cel.Values;

/// <summary>The values of one call, a member call's target first. They have the types of the overload's signature.</summary>
internal readonly record struct Arguments(object?[] Values, Budget Budget)
{
    public int Count => Values.Length;

    public object? this[int index] => Values[index];

    public T Get<T>(int index) => (T)Values[index]!;

    public string Text(int index) => (string)Values[index]!;

    public long Int(int index) => (long)Values[index]!;

    public ulong Uint(int index) => (ulong)Values[index]!;

    public double Double(int index) => (double)Values[index]!;

    public IReadOnlyList<object?> List(int index) => (IReadOnlyList<object?>)Values[index]!;

    public Int128 Nanoseconds(int index) => CelDuration.From(Values[index]!).Nanoseconds;

    public CelTimestamp Time(int index) => CelTimestamp.From(Values[index]!);

    public CelQuantity Amount(int index) => CelQuantity.From(Values[index]!);

    public ulong SizeOf(int index)
    {
        // Counting a string's code points is vectorized only if it has no surrogates.
        long size = CelValues.SizeOf(Values[index]);
        Budget.Work(Values[index] is string text ? text.Length >> (size == text.Length ? 7 : 0) : 0);
        return (ulong)size;
    }
}
