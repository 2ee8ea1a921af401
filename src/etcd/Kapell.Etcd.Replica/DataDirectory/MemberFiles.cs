using Kapell.Etcd.Protocol;
using Kapell.Mvcc;
using Kapell.Raft;
using Kapell.Storage;
using Kapell.Storage.Checkpoints;
using Kapell.Storage.Wal;

namespace Kapell.Etcd.Replica.DataDirectory;

/// <summary>
/// Creates the data directory of a member from existing state: a checkpoint, and a log with its identity and later entries. Used to restore
/// a snapshot and to take over etcd's data.
/// </summary>
internal static class MemberFiles
{
    private const int BatchEntries = 4096;
    private const long BatchBytesMax = 8 << 20;

    /// <param name="head">The checkpoint's metadata. With index 0 the store is empty and no checkpoint is written.</param>
    /// <param name="directories">The directories for the checkpoint and the log. The log must not exist yet.</param>
    /// <exception cref="IOException">The files cannot be written.</exception>
    public static void Write(
        IDisk disk, (string Checkpoints, string Log) directories, int segmentBytes, CheckpointHead head, MvccStore store, LogHead log,
        IReadOnlyList<Entry> entries)
    {
        disk.CreateDirectory(directories.Checkpoints);
        if (head.Index > 0)
        {
            WriteCheckpoint(disk, directories.Checkpoints, head, store);
        }

        WalOptions options = new() { SegmentBytes = segmentBytes, SegmentHead = log.Records };
        using WriteAheadLog file = WriteAheadLog.Open(disk, directories.Log, options,
            static _ => throw new InvalidDataException("the new log is not empty"));
        List<WalRecord> batch = [];
        long bytes = 0;
        foreach (Entry entry in entries)
        {
            batch.Add(LogRecords.Of(entry));
            bytes += entry.Data.Length;
            if (batch.Count == BatchEntries || bytes >= BatchBytesMax)
            {
                file.Append(batch);
                (batch, bytes) = ([], 0);
            }
        }

        // Write the identity last, so a log left by a crash is recognized as incomplete.
        file.Append([.. batch, .. log.Records()]);
        file.Sync();
    }

    public static void WriteCheckpoint(IDisk disk, string directory, CheckpointHead head, MvccStore store)
    {
        using CheckpointWriteStream writer = CheckpointFile.Create(disk, directory, head.Index);
        CheckpointSource source = store.BeginCheckpoint();
        CheckpointContent.Write(writer, head, source, static work => work(), CancellationToken.None);
        source.End();
        writer.Commit();
    }
}
