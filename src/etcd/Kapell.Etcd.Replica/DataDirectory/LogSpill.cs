using Kapell.Base;
using Kapell.Etcd.Replica.Machine;
using Kapell.Raft;
using Kapell.Raft.Encoding;
using Kapell.Storage;

namespace Kapell.Etcd.Replica.DataDirectory;

/// <summary>The <see cref="ILogSpill"/> in a nameless file, with the checksums in memory. Used only within the replica's turn.</summary>
internal sealed class LogSpill : ILogSpill, IDisposable
{
    // A member that has not caught up after this much log is slower than the writes.
    private const int StoreSizesMax = 4;
    private const long BytesOfSmallStoreMax = 1L << 30;
    private const int FreeSpaceShare = 4;

    private readonly IDisk _disk;
    private readonly string _directory;
    private readonly ReplicaMachine _replica;
    private readonly Action<string> _failed;
    private readonly List<Batch> _batches = [];
    private IDiskFile? _file;
    private long _bytes;

    /// <summary>Attaches a spill to the replica's Raft node.</summary>
    /// <param name="failed">Receives the reason why the entries were dropped.</param>
    public LogSpill(IDisk disk, string directory, ReplicaMachine replica, Action<string> failed)
    {
        (_disk, _directory, _replica, _failed) = (disk, directory, replica, failed);
        replica.Raft.UseSpill(this);
    }

    /// <summary>Closes a file. Freeing gigabytes may take longer than an election timeout.</summary>
    public Action<IDiskFile> Close { get; init; } = static file => file.Dispose();

    public LogIndex? Start => _batches.Count > 0 ? _batches[0].Previous : null;

    public bool TryAppend(AppendRequest batch)
    {
        Check.That(_batches.Count == 0 || _batches[^1].Last == batch.Previous.Index);
        byte[] encoded = RaftCodec.Encode(batch);
        try
        {
            long useful = Math.Max(BytesOfSmallStoreMax, StoreSizesMax * _replica.Applier.Store.LiveBytes);
            long limit = Math.Min(useful, _disk.FreeBytes(_directory) / FreeSpaceShare);
            if (_bytes + encoded.Length > limit)
            {
                Fail($"they exceed {limit >> 20} MiB");
                return false;
            }

            _file ??= ScratchFile.CreateIn(_disk, _directory);
            _file.Write(_bytes, encoded);
            _file.WriteBack(_bytes, encoded.Length); // Dirty pages count against a cgroup's limit.
        }
        catch (IOException e)
        {
            Fail(e.GetBaseException().Message);
            return false;
        }

        _batches.Add(new Batch(batch.Previous.Index, batch.Entries[^1].Index, _bytes, encoded.Length, Crc32C.Compute(encoded)));
        _bytes += encoded.Length;
        return true;
    }

    public AppendRequest? ReadAfter(LogIndex previous)
    {
        if (_batches.Find(b => b.Previous <= previous && previous < b.Last) is not { } place || Read(place) is not { } batch)
        {
            return null;
        }

        int known = (int)(previous - place.Previous);
        return known == 0 ? batch : batch with { Previous = batch.Entries[known - 1].Position, Entries = [.. batch.Entries.Skip(known)] };
    }

    public void Clear()
    {
        if (_file is not null)
        {
            Close(_file);
            _batches.Clear();
            (_file, _bytes) = (null, 0);
        }
    }

    public void Dispose() => _file?.Dispose();

    private AppendRequest? Read(Batch place)
    {
        byte[] encoded = new byte[place.Length];
        try
        {
            bool isIntact = _file!.Read(place.Offset, encoded) == encoded.Length && Crc32C.Compute(encoded) == place.Crc;
            if (isIntact && RaftCodec.TryDecode(encoded, out Message? message))
            {
                return (AppendRequest?)message;
            }

            Fail("their file is damaged");
        }
        catch (IOException e)
        {
            Fail(e.GetBaseException().Message);
        }

        return null;
    }

    private void Fail(string reason)
    {
        Clear();
        _failed(reason);
    }

    private sealed record Batch(LogIndex Previous, LogIndex Last, long Offset, int Length, uint Crc);
}
