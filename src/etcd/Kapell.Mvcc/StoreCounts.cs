namespace Kapell.Mvcc;

/// <summary>Counts operations since the store was opened. Ranges are counted from any thread, everything else by the writer.</summary>
public sealed class StoreCounts
{
    private long _ranges;

    /// <summary>The number of range reads.</summary>
    public long Ranges => Interlocked.Read(ref _ranges);

    /// <summary>The number of puts.</summary>
    public long Puts { get; internal set; }

    /// <summary>The total bytes of the keys and values that were put.</summary>
    public long PutBytes { get; internal set; }

    /// <summary>The number of delete requests, whether or not they found keys.</summary>
    public long Deletes { get; internal set; }

    /// <summary>The number of transactions; the code that executes them increments it.</summary>
    public long Transactions { get; set; }

    internal void CountRange() => Interlocked.Increment(ref _ranges);
}
