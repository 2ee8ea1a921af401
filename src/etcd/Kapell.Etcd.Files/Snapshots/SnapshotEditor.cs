using Kapell.Etcd.Protocol;
using Kapell.Mvcc;
using Kapell.Storage;

namespace Kapell.Etcd.Files.Snapshots;

/// <summary>Changes keys of a saved snapshot in memory, without running a member.</summary>
internal sealed class SnapshotEditor : IDisposable
{
    private readonly IDisk _disk;
    private readonly string _path;
    private readonly MvccStore _store;
    private readonly AuthTables _auth;

    /// <inheritdoc cref="SnapshotFile.Load"/>
    public SnapshotEditor(IDisk disk, string path)
    {
        (_disk, _path) = (disk, path);
        (_store, _auth) = SnapshotFile.Load(disk, path, checksHash: true);
    }

    /// <summary>Writes a key without a lease in a revision of its own. A null value deletes the key.</summary>
    public void Set(ReadOnlySpan<byte> key, byte[]? value)
    {
        _store.BeginWrite();
        if (value is null)
        {
            _store.DeleteRange(key, [], null);
        }
        else
        {
            _store.Put(key, value, lease: 0);
        }

        _store.EndWrite();
    }

    /// <summary>Copies the keys from <paramref name="key"/> up to, but without, <paramref name="end"/>.</summary>
    public IReadOnlyList<(byte[] Key, byte[] Value)> Range(ReadOnlySpan<byte> key, ReadOnlySpan<byte> end)
    {
        RangeResult found = new();
        _store.Range(new RangeQuery { Key = key, End = end }, found);
        return [.. found.Records.Select(r => (_store.Read(r).Key.ToArray(), _store.Read(r).Value.ToArray()))];
    }

    /// <summary>Overwrites the file in place. The new snapshot lists no members, which a restore ignores anyway.</summary>
    public void Save()
    {
        using IDiskFile file = _disk.Open(_path, DiskOpen.Create);
        RevisionSource source = _store.BeginRevisions();
        try
        {
            long bytes = DatabaseWriter.Write(file, new CheckpointHead { Auth = _auth }, source, static w => w(), CancellationToken.None);
            file.Write(bytes, SnapshotFile.Digest(file, bytes));
        }
        finally
        {
            source.End();
        }
    }

    public void Dispose() => _store.Dispose();
}
