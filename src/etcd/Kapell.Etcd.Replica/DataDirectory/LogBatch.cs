using System.Buffers;
using Kapell.Raft;
using Kapell.Storage.Wal;

namespace Kapell.Etcd.Replica.DataDirectory;

/// <summary>Writes several <see cref="Ready"/> values to the write-ahead log in one append.</summary>
internal static class LogBatch
{
    /// <summary>Appends the batch; returns whether it needs an fsync, and the size of its entries in bytes.</summary>
    public static (bool MustSync, long Bytes) Append(WriteAheadLog log, LogHead head, IReadOnlyList<Ready> batch)
    {
        (int count, int size) = Measure(batch);
        List<WalRecord> records = new(count);
        byte[] payloads = ArrayPool<byte>.Shared.Rent(size);
        Memory<byte> free = payloads;
        bool sync = false;
        long bytes = 0;
        HardState written = head.State;
        HardState last = written;
        foreach (Ready ready in batch)
        {
            if (ready.Snapshot is { } snapshot)
            {
                records.Add(LogRecords.Checkpoint(snapshot.Position));
            }

            foreach (Entry entry in ready.Entries)
            {
                int length = LogRecords.SizeOf(entry);
                records.Add(LogRecords.Of(entry, free[..length]));
                free = free[length..];
                bytes += length;
            }

            if (ready.HardState is { } state)
            {
                last = state;
                records.Add(LogRecords.Of(state));
            }

            sync |= ready.MustSync;
        }

        // A segment that starts within this batch repeats head.State before the remaining entries, so that state must keep the old commit
        // index: the new one could lie beyond the log after a crash.
        head.State = last with { Commit = written.Commit };
        log.Append(records);
        head.State = last;

        // Append has copied the payloads, so the buffer can be returned.
        ArrayPool<byte>.Shared.Return(payloads);
        return (sync, bytes);
    }

    private static (int Records, int EntryBytes) Measure(IReadOnlyList<Ready> batch)
    {
        (int records, int bytes) = (0, 0);
        foreach (Ready ready in batch)
        {
            records += ready.Entries.Count + 2;
            foreach (Entry entry in ready.Entries)
            {
                bytes = checked(bytes + LogRecords.SizeOf(entry));
            }
        }

        return (records, bytes);
    }
}
