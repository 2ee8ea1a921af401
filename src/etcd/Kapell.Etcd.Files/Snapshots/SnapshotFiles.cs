using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Host;
using Kapell.Mvcc;
using Kapell.Storage;

namespace Kapell.Etcd.Files.Snapshots;

/// <summary>Manages the temporary database files of the Snapshot call. Files left by a crash are deleted at startup.</summary>
public sealed class SnapshotFiles
{
    private readonly IDisk _disk;
    private readonly string _directory;
    private long _next;

    /// <summary>Creates the directory for snapshot files and deletes any files left in it.</summary>
    public SnapshotFiles(IDisk disk, string directory)
    {
        (_disk, _directory) = (disk, directory);
        disk.CreateDirectory(directory);
        foreach (string left in disk.List(directory))
        {
            disk.Delete(Path.Combine(directory, left));
        }
    }

    /// <summary>Writes the current store to a file in etcd's database format, without blocking writes.</summary>
    public Task<SavedSnapshot> SaveAsync(SharedStore shared, CancellationToken cancellation) => SaveAsync(shared, null, cancellation);

    /// <param name="lostKeys">Receives the keys whose damaged values are left out. Null: a damaged value fails the snapshot.</param>
    internal async Task<SavedSnapshot> SaveAsync(SharedStore shared, List<byte[]>? lostKeys, CancellationToken cancellation)
    {
        (CheckpointHead head, RevisionSource source) = await shared.OwnAsync(
            static r => (Head: CheckpointContent.HeadOf(r), Source: r.Applier.Store.BeginRevisions()), static begun => begun.Source.End(),
            cancellation);
        source.LostKeys = lostKeys;
        try
        {
            return await Task.Run(() => Write(shared, head, source, cancellation), CancellationToken.None);
        }
        finally
        {
            shared.PostOwned(source.End);
        }
    }

    private SavedSnapshot Write(SharedStore shared, CheckpointHead head, RevisionSource source, CancellationToken cancellation)
    {
        string path = Path.Combine(_directory, $"{Interlocked.Increment(ref _next)}.db");
        IDiskFile file = _disk.Open(path, DiskOpen.Create);
        try
        {
            long bytes = DatabaseWriter.Write(file, head, source, shared.WhileUnchanged, cancellation);
            return new SavedSnapshot(_disk, path, file, bytes);
        }
        catch
        {
            file.Dispose();
            _disk.Delete(path);
            throw;
        }
    }
}

/// <summary>A snapshot file, deleted with this object.</summary>
public sealed class SavedSnapshot(IDisk disk, string path, IDiskFile file, long bytes) : IDisposable
{
    /// <summary>The size of the database in bytes.</summary>
    public long Bytes => bytes;

    /// <summary>The open database file.</summary>
    public IDiskFile File => file;

    /// <summary>Closes and deletes the snapshot file.</summary>
    public void Dispose()
    {
        file.Dispose();
        disk.Delete(path);
    }
}
