using System.Globalization;
using Kapell.Etcd.Files.Takeover;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Replica.Times;
using Kapell.Mvcc;
using Kapell.Mvcc.Values;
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
    private const int PieceBytes = 256 * 1024, WriteBackBytes = 32 * PieceBytes;
    private readonly SemaphoreSlim _one = new(1);
    private long _next;

    /// <summary>True while a checkpoint is being received.</summary>
    public bool IsTaking => _one.CurrentCount == 0;

    /// <summary>Tells whether a checkpoint of this many bytes fits into memory beside the current store, which then serves on.</summary>
    public Func<long, bool> HasMemoryFor { get; init; } = static _ => true;

    /// <summary>Takes the values of a large checkpoint; null keeps them all in memory.</summary>
    public ValueFolder? Values { get; init; }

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
    public Task<ReceivedCheckpoint> TakeAsync(InstallSnapshot message, Stream body, CancellationToken cancellation) =>
        TakeAsync(snapshot => message with { Snapshot = snapshot }, body, null, cancellation);

    /// <summary>Takes the database of a leader that runs etcd.</summary>
    public Task<ReceivedCheckpoint> TakeFromEtcdAsync(EtcdMessage message, Stream database, CancellationToken cancellation) => TakeAsync(
        snapshot => new InstallSnapshot(new MemberId(message.From), new MemberId(message.To), new Term(message.Term), snapshot),
        database, message.Snapshot ?? throw new InvalidDataException("the message has no snapshot"), cancellation);

    private async Task<ReceivedCheckpoint> TakeAsync(Func<SnapshotMetadata, InstallSnapshot> announce, Stream body, EtcdSnapshot? ofEtcd,
        CancellationToken cancellation)
    {
        if (!await _one.WaitAsync(TimeSpan.Zero, cancellation))
        {
            throw new IOException("another checkpoint is already being received");
        }

        string path = Path.Combine(Incoming, (++_next).ToString("x16", CultureInfo.InvariantCulture));
        MvccStore? store = null;
        try
        {
            disk.CreateDirectory(Incoming);
            long fileBytes = await StoreAsync(path, body, cancellation);
            if (ofEtcd is not null)
            {
                await Task.Run(() => Convert(ofEtcd, path), cancellation);
                cancellation = CancellationToken.None; // etcd may stop waiting for a long conversion, and would send it all again.
            }

            (CheckpointHead head, long bytes) = await Task.Run(() => Verify(path), cancellation);
            if (bytes > Values?.MemoryBytes && disk.FreeBytes(directory) < fileBytes)
            {
                // Once adopted, the checkpoint is loaded at every start.
                throw new IOException($"{directory} has no room for the {fileBytes >> 20} MiB of the snapshot's value files; free space");
            }

            store = HasMemoryFor(bytes) ? await Task.Run(() => Load(path), cancellation) : null;
            CheckpointFile.Adopt(disk, path, directory, head.Index);
            return new ReceivedCheckpoint(announce(CheckpointContent.MetadataOf(head)), head, store)
            {
                Load = () => Load(Path.Combine(directory, CheckpointFile.NameOf(head.Index))),
            };
        }
        catch
        {
            store?.Dispose();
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
            if (at % WriteBackBytes == 0)
            {
                file.WriteBack(at - WriteBackBytes, WriteBackBytes); // dirty pages count against a cgroup's limit
            }
        }

        long flushing = time.GetTimestamp();
        file.Flush();
        times.ReceivedFlushes.Observe(time.GetElapsedTime(flushing).TotalSeconds);
        times.ReceivedCheckpoints.Observe(time.GetElapsedTime(began).TotalSeconds);
        return at;
    }

    private void Convert(EtcdSnapshot snapshot, string path)
    {
        CheckpointHead head = new EtcdMemberReader(disk, Incoming, "etcd's snapshot", 0).ConvertSent(clusterId, snapshot, path);
        disk.Rename(Path.Combine(Incoming, CheckpointFile.NameOf(head.Index)), path);
    }

    private MvccStore Load(string path)
    {
        using CheckpointReadStream reader = CheckpointFile.Open(disk, path);
        return CheckpointContent.Read(reader, Values).Store;
    }

    // Reads to the end of the file, because the trailer proves that the checkpoint is complete.
    private (CheckpointHead Head, long Bytes) Verify(string path)
    {
        using CheckpointReadStream reader = CheckpointFile.Open(disk, path);
        (CheckpointHead head, long bytes) = CheckpointContent.Measure(reader, Values);
        if (head.ClusterId == clusterId && head.Index == reader.Tag && reader.Read(new byte[1]) == 0)
        {
            return (head, bytes);
        }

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
