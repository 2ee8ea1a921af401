namespace Kapell.Base;

/// <summary>A thread-safe Prometheus histogram: counts observations in buckets with upper bounds.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class Histogram
{
    private readonly double[] _bounds;
    private readonly long[] _counts;
    private double _sum;

    /// <summary>Creates an empty histogram.</summary>
    /// <param name="bounds">The buckets' inclusive upper bounds, in ascending order, without +Inf.</param>
    public Histogram(params double[] bounds)
    {
        _bounds = bounds;
        _counts = new long[bounds.Length + 1];
    }

    /// <summary>The buckets' inclusive upper bounds, without +Inf.</summary>
    public IReadOnlyList<double> Bounds => _bounds;

    /// <summary>The sum of all observed values.</summary>
    public double Sum => Volatile.Read(ref _sum);

    /// <summary>Creates a histogram with <paramref name="count"/> bounds, each a constant factor above the previous one.</summary>
    public static Histogram Exponential(double first, double factor, int count) =>
        new([.. Enumerable.Range(0, count).Select(i => first * Math.Pow(factor, i))]);

    /// <summary>Records one value.</summary>
    public void Observe(double value)
    {
        int bucket = 0;
        while (bucket < _bounds.Length && value > _bounds[bucket])
        {
            bucket++;
        }

        Interlocked.Increment(ref _counts[bucket]);
        double before = Volatile.Read(ref _sum);
        while (Interlocked.CompareExchange(ref _sum, before + value, before) is var seen && seen != before)
        {
            before = seen;
        }
    }

    /// <summary>Returns the cumulative count for each bound, followed by the total count (the +Inf bucket).</summary>
    public long[] Cumulated()
    {
        long[] cumulated = new long[_counts.Length];
        long total = 0;
        for (int i = 0; i < _counts.Length; i++)
        {
            total += Interlocked.Read(ref _counts[i]);
            cumulated[i] = total;
        }

        return cumulated;
    }
}
