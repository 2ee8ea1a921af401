using Kapell.Mvcc.Values;

namespace Kapell.Mvcc;

/// <summary>Plans <see cref="DeferredReads"/>. Call these methods as a reader of the store.</summary>
internal static unsafe class ValueReads
{
    /// <exception cref="ValueReadException">The store has value files, and these records are too large for one request.</exception>
    public static void RequireRoomFor(this MvccStore store, List<RecordAddress> records)
    {
        if (store.Values?.Folder.RequestBytesMax is { } bytesMax && records.Sum(address => (long)store.LengthOf(address)) > bytesMax)
        {
            throw ValueReadException.TooMany(bytesMax);
        }
    }

    /// <summary>Copies an encoded record; false if that would wait for the device, and <see cref="Defer"/> must take over.</summary>
    public static bool TryCopyTo(this MvccStore store, RecordAddress address, Span<byte> into)
    {
        if (RecordPages.PlaceOf(address) is { } place)
        {
            return store.Values!.TryRead(place, into);
        }

        store.CopyTo(address, into);
        return true;
    }

    /// <summary>Adds the read of a record, unless that record is in memory.</summary>
    /// <param name="at">The record's offset in the caller's buffer.</param>
    public static void Defer(this MvccStore store, RecordAddress address, DeferredReads reads, int at)
    {
        if (RecordPages.PlaceOf(address) is { } place && store.Values!.FileOf(place) is { } file)
        {
            reads.Add(file, place, RecordPages.KeyOf(address), at);
        }
    }

    /// <summary>Finds the revision of a damaged record, and whether it is its key's current one; null if the store has freed it.</summary>
    public static (long Revision, bool IsCurrent)? Locate(this MvccStore store, ValueDamage damage)
    {
        KeyEntry* entry = store.Index.Find(damage.Key);
        for (int i = 0; entry != null && i < entry->Count; i++)
        {
            if (RecordPages.PlaceOf(entry->Items[i].Address) == damage.Place)
            {
                return (entry->Items[i].Main, i == entry->Count - 1);
            }
        }

        return null;
    }

    /// <summary>Adds the reads of all revisions of some keys.</summary>
    /// <returns>The key to continue with; null after the last one.</returns>
    public static byte[]? DeferFrom(this MvccStore store, ReadOnlySpan<byte> start, int keysMax, long bytesMax, DeferredReads reads)
    {
        KeyIndex index = store.Index;
        KeyCursor cursor = index.LowerBound(start);
        for (KeyEntry* entry = index.At(cursor); entry != null; entry = index.At(cursor))
        {
            if (keysMax-- == 0 || reads.Bytes >= bytesMax)
            {
                return KeyIndex.Key(entry).ToArray();
            }

            for (int i = 0; i < entry->Count; i++)
            {
                store.Defer(entry->Items[i].Address, reads, at: 0);
            }

            index.Next(ref cursor);
        }

        return null;
    }
}
