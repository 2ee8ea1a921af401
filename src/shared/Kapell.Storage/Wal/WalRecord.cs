namespace Kapell.Storage.Wal;

/// <summary>One record of the write-ahead log, which does not interpret its payload.</summary>
/// <param name="Type">A record type defined by the caller; must not be zero.</param>
/// <param name="Tag">The caller's sequence number (a log index), by which segments are released; zero for none.</param>
public readonly record struct WalRecord(byte Type, ulong Tag, ReadOnlyMemory<byte> Payload);

/// <summary>The settings of a write-ahead log.</summary>
public sealed record WalOptions
{
    /// <summary>The preallocated size of a segment file in bytes; at least 4096.</summary>
    public int SegmentBytes { get; init; } = 64 * 1024 * 1024;

    /// <summary>The maximum payload of a record. Appending a longer one is a bug; a longer length on disk is corruption.</summary>
    public int RecordBytesMax { get; init; } = 256 * 1024 * 1024;

    /// <summary>
    /// Supplies the records that start each segment after the first: those that replay needs even after earlier segments are released, such
    /// as identity, term and vote.
    /// </summary>
    public Func<IReadOnlyList<WalRecord>>? SegmentHead { get; init; }
}

/// <summary>The result of replaying the write-ahead log.</summary>
/// <param name="TornFile">The segment that ended in a torn write; null if the log ended cleanly.</param>
/// <param name="TornBytes">The number of bytes discarded from <paramref name="TornOffset"/> on. None of them was ever acknowledged.</param>
public sealed record WalRecovery(int Segments, long Records, long Bytes, string? TornFile, long TornOffset, long TornBytes);
