using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Mvcc;

namespace Kapell.Etcd.Server.Services;

/// <summary>Encodes the pending events of one watcher into responses.</summary>
internal static class WatchBatch
{
    private const int RevisionsMax = 1000; // etcd: server/storage/mvcc/watchable_store.go watchBatchMaxRevs
    private const int BytesMax = 1 << 20;

    /// <summary>
    /// Adds responses for the watcher's pending events, keeping each revision together. Returns false if its position was compacted. Call
    /// under the store's read lock and the session's lock.
    /// </summary>
    public static bool Take(MvccStore store, ReplyHeader header, Watcher watcher, int fragmentBytes, List<Reply> replies)
    {
        ReplyWriter? writer = null;
        long lastRevision = 0;
        int revisions = 0, repliesBefore = replies.Count;
        long bytes = 0;
        while (watcher.Peek(store) is { } position)
        {
            if (!store.ReadChange(position, out long revision, out RecordAddress address))
            {
                if (watcher.SkipUnwanted(store))
                {
                    continue;
                }

                return false;
            }

            if (revision < watcher.StartRevision)
            {
                watcher.Advance(sent: false);
                continue;
            }

            if (revision != lastRevision)
            {
                if (++revisions > RevisionsMax || bytes > BytesMax)
                {
                    break;
                }

                lastRevision = revision;
            }

            RecordAddress? previous = watcher.PreviousValues ? Previous(store, address, revision) : null;
            bytes += SizeOf(store, address, previous);
            if (watcher.PreviousValues && bytes > store.Values?.Folder.RequestBytesMax)
            {
                // The previous values of one deleted range can be many times the memory.
                replies.RemoveRange(repliesBefore, replies.Count - repliesBefore);
                watcher.ResumesAt = revision + 1;
                return false;
            }

            if (writer is not null && watcher.Fragments && writer.Length + SizeOf(store, address, previous) > fragmentBytes)
            {
                writer.Flag(7, true);
                replies.Add(writer.Finish());
                writer = null;
            }

            writer ??= Begin(header, store.Revision, watcher.Id);
            AddEvent(writer, store, address, previous);
            watcher.Advance(sent: true);
        }

        if (writer is not null)
        {
            replies.Add(writer.Finish());
        }

        return true;
    }

    public static ReplyWriter Begin(ReplyHeader header, long revision, long watchId)
    {
        ReplyWriter writer = new();
        header.Write(writer, revision);
        writer.Number(2, watchId);
        return writer;
    }

    private static void AddEvent(ReplyWriter writer, MvccStore store, RecordAddress address, RecordAddress? previous)
    {
        int mark = writer.Begin(11);
        writer.Flag(1, address.IsTombstone);
        store.CopyTo(address, writer.Room(2, store.LengthOf(address)));
        if (previous is { } before)
        {
            store.CopyTo(before, writer.Room(3, store.LengthOf(before)));
        }

        writer.End(mark);
    }

    /// <summary>Finds the key's previous value; null if the change created the key or that value is compacted.</summary>
    private static RecordAddress? Previous(MvccStore store, RecordAddress address, long revision)
    {
        KeyValueRecord record = store.Read(address);
        if (record.Version == 1 || revision - 1 < store.CompactRevision)
        {
            return null;
        }

        return store.TryGet(record.Key, revision - 1, out RecordAddress previous) ? previous : null;
    }

    private static int SizeOf(MvccStore store, RecordAddress address, RecordAddress? previous) =>
        32 + store.LengthOf(address) + (previous is { } before ? store.LengthOf(before) : 0);
}
