using System.Buffers.Binary;
using Kapell.Storage;

namespace Kapell.Mvcc;

/// <summary>
/// Selects the history to hash for the keys in [Start, End): each key's state at the compacted revision and its later changes.
/// </summary>
public readonly ref struct StretchQuery
{
    /// <summary>The first key of the range.</summary>
    public ReadOnlySpan<byte> Start { get; init; }

    /// <summary>The exclusive end of the range; empty for no upper bound.</summary>
    public ReadOnlySpan<byte> End { get; init; }

    /// <summary>The last revision to include; not above the store's current one.</summary>
    public long Revision { get; init; }

    /// <summary>
    /// Changes up to this revision are included only if they are still current at it. Not below the store's own compacted revision.
    /// </summary>
    public long CompactRevision { get; init; }

    /// <summary>The maximum number of keys to include. Up to fifty times as many are scanned if they have no included change.</summary>
    public int KeysMax { get; init; }

    /// <summary>The number of record bytes after which the scan stops.</summary>
    public long BytesMax { get; init; }
}

/// <summary>The counts and checksum of a key range. Members that applied the same log up to the query's revision get equal sums.</summary>
public readonly record struct StretchSum(long Keys, long Records, long Bytes, uint Crc);

/// <summary>One change in a key range, with a checksum over its revision, sub-revision and bytes.</summary>
public readonly record struct StretchRecord(byte[] Key, long Revision, bool IsTombstone, uint Crc);

/// <summary>
/// Checksums of key ranges, for comparing members. They depend only on the applied log, not on when compaction freed memory or whether the
/// store was loaded from a checkpoint. Records are hashed as raw bytes, so damaged ones can be examined too. A record in a
/// value file is not read: its stored checksum gives the same result.
/// </summary>
public static unsafe class Stretch
{
    private const int LookedPerKey = 50;

    /// <summary>Computes the counts and checksum of a key range, up to the query's limits.</summary>
    /// <param name="next">The key at which to continue if a limit was reached; null if the range is complete.</param>
    public static StretchSum Sum(MvccStore store, in StretchQuery query, out byte[]? next) => Sum(store, query, 0, out next);

    /// <summary>
    /// Computes the counts and checksum of a key range, continuing the checksum <paramref name="crc"/> of the preceding range.
    /// </summary>
    public static StretchSum Sum(MvccStore store, in StretchQuery query, uint crc, out byte[]? next)
    {
        long keys = 0, records = 0, bytes = 0;
        long looked = 0;
        KeyIndex index = store.Index;
        KeyCursor cursor = index.LowerBound(query.Start);
        for (KeyEntry* entry = index.At(cursor); entry != null
            && IsBefore(KeyIndex.Key(entry), query.End); entry = index.At(cursor), looked++)
        {
            if (keys >= query.KeysMax || bytes >= query.BytesMax || looked >= (long)query.KeysMax * LookedPerKey)
            {
                next = KeyIndex.Key(entry).ToArray();
                return new StretchSum(keys, records, bytes, crc);
            }

            (int from, int to) = Changes(entry, query);
            keys += from <= to ? 1 : 0;
            for (int i = from; i <= to; i++)
            {
                crc = Append(crc, entry->Items[i], store);
                records++;
                bytes += store.LengthOf(entry->Items[i].Address);
            }

            index.Next(ref cursor);
        }

        next = null;
        return new StretchSum(keys, records, bytes, crc);
    }

    /// <summary>Lists the changes of a key range by key and revision, at most <see cref="StretchQuery.KeysMax"/> of them.</summary>
    public static List<StretchRecord> List(MvccStore store, in StretchQuery query)
    {
        List<StretchRecord> all = [];
        KeyIndex index = store.Index;
        KeyCursor cursor = index.LowerBound(query.Start);
        for (KeyEntry* entry = index.At(cursor); entry != null && IsBefore(KeyIndex.Key(entry), query.End); entry = index.At(cursor))
        {
            (int from, int to) = Changes(entry, query);
            for (int i = from; i <= to; i++)
            {
                if (all.Count >= query.KeysMax)
                {
                    return all;
                }

                RevisionItem item = entry->Items[i];
                uint crc = Append(0, item, store);
                all.Add(new StretchRecord(KeyIndex.Key(entry).ToArray(), item.Main, item.Address.IsTombstone, crc));
            }

            index.Next(ref cursor);
        }

        return all;
    }

    // Exclude a tombstone that is current at the compacted revision: one member may have freed it already and another not.
    private static (int From, int To) Changes(KeyEntry* entry, in StretchQuery query)
    {
        int state = KeyEntry.IndexAt(entry, query.CompactRevision);
        int from = state >= 0 && !entry->Items[state].Address.IsTombstone ? state : state + 1;
        return (from, KeyEntry.IndexAt(entry, query.Revision));
    }

    private static bool IsBefore(ReadOnlySpan<byte> key, ReadOnlySpan<byte> end) => end.IsEmpty || key.SequenceCompareTo(end) < 0;

    private static uint Append(uint crc, RevisionItem item, MvccStore store)
    {
        Span<byte> place = stackalloc byte[17];
        BinaryPrimitives.WriteInt64LittleEndian(place, item.Main);
        BinaryPrimitives.WriteUInt32LittleEndian(place[8..], RecordPages.SubOf(item.Address));
        BinaryPrimitives.WriteInt32LittleEndian(place[12..], store.LengthOf(item.Address));
        place[16] = item.Address.IsTombstone ? (byte)1 : (byte)0;
        crc = Crc32C.Append(crc, place);
        return RecordPages.PlaceOf(item.Address) is { } inFile
            ? Crc32C.Combine(crc, inFile.Crc, inFile.Length)
            : Crc32C.Append(crc, store.ReadBytes(item.Address));
    }
}
