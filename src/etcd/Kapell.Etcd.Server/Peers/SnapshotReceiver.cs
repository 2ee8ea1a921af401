using System.Globalization;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Replica.Times;
using Kapell.Mvcc;
using Kapell.Raft;
using Kapell.Storage;
using Kapell.Storage.Checkpoints;

namespace Kapell.Etcd.Server.Peers;

/// <summary>
/// Receives a checkpoint from the leader: writes it to a temporary file, verifies it, loads it if there is memory for two stores, and moves
/// it into place. Only then is Raft notified.
/// </summary>
internal sealed class SnapshotReceiver(IDisk disk, string directory, ulong clusterId, MemberTimes times, TimeProvider time)
{
    private const int PieceBytes = 256 * 1024;
    private readonly SemaphoreSlim _one = new(1);
    private long _next;

    /// <summary>True while a checkpoint is being received.</summary>
    public bool IsTaking => _one.CurrentCount == 0;

    /// <summary>Tells whether a checkpoint of this many bytes fits into memory beside the current store, which then serves on.</summary>
    public Func<long, bool> HasMemoryFor { get; init; } = static _ => true;

    /// <summary>Deletes unfinished transfers of an earlier run.</summary>
    public void CleanUp()
    {
        disk.CreateDirectory(Incoming);
        foreach (string name in disk.List(Incoming))
        {
            disk.Delete(Path.Combine(Incoming, name));
        }
    }

    private string Incoming => Path.Combine(directory, "incoming");

    /// <exception cref="InvalidDataException">The checkpoint is damaged or belongs to another cluster.</exception>
    /// <exception cref="IOException">A disk operation failed, or the stream broke.</exception>
    public async Task<ReceivedCheckpoint> TakeAsync(InstallSnapshot message, Stream body, CancellationToken cancellation)
    {
        if (!await _one.WaitAsync(TimeSpan.Zero, cancellation))
        {
            throw new IOException("another checkpoint is already being received");
        }

        string path = Path.Combine(Incoming, (++_next).ToString("x16", CultureInfo.InvariantCulture));
        try
        {
            disk.CreateDirectory(Incoming);
            long bytes = await StoreAsync(path, body, cancellation);
            (CheckpointHead head, MvccStore? store) = await Task.Run(() => Read(path, loads: HasMemoryFor(bytes)), cancellation);
            CheckpointFile.Adopt(disk, path, directory, head.Index);
            return new ReceivedCheckpoint(message with { Snapshot = CheckpointContent.MetadataOf(head) }, head, store)
            {
                Load = () => Read(Path.Combine(directory, CheckpointFile.NameOf(head.Index)), loads: true).Store!,
            };
        }
        catch
        {
            DeleteQuietly(path);
            throw;
        }
        finally
        {
            _one.Release();
        }
    }

    private async Task<long> StoreAsync(string path, Stream body, CancellationToken cancellation)
    {
        long began = time.GetTimestamp();
        using IDiskFile file = disk.Open(path, DiskOpen.Create);
        byte[] piece = new byte[PieceBytes];
        long at = 0;
        while (await body.ReadAtLeastAsync(piece, piece.Length, throwOnEndOfStream: false, cancellation) is var read && read > 0)
        {
            file.Write(at, piece.AsSpan(0, read));
            at += read;
        }

        long flushing = time.GetTimestamp();
        file.Flush();
        times.ReceivedFlushes.Observe(time.GetElapsedTime(flushing).TotalSeconds);
        times.ReceivedCheckpoints.Observe(time.GetElapsedTime(began).TotalSeconds);
        return at;
    }

    // Reads to the end of the file, because the trailer proves that the checkpoint is complete.
    private (CheckpointHead Head, MvccStore? Store) Read(string path, bool loads)
    {
        using CheckpointReadStream reader = CheckpointFile.Open(disk, path);
        LoadedCheckpoint? loaded = loads ? CheckpointContent.Read(reader) : null;
        CheckpointHead head = loaded?.Head ?? CheckpointContent.Verify(reader);
        if (head.ClusterId == clusterId && head.Index == reader.Tag && reader.Read(new byte[1]) == 0)
        {
            return (head, loaded?.Store);
        }

        loaded?.Store.Dispose();
        throw new InvalidDataException(
            $"the checkpoint at {reader.Tag} is of cluster {head.ClusterId:x} at {head.Index}, this member of {clusterId:x}");
    }

    private void DeleteQuietly(string path)
    {
        try
        {
            if (disk.List(Incoming).Contains(Path.GetFileName(path)))
            {
                disk.Delete(path);
            }
        }
        catch (IOException)
        {
            // The first failure is the one to report; the next start cleans up.
        }
    }
}
