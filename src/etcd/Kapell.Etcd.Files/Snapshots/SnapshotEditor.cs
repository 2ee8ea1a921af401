using System.Collections;
using Kapell.Etcd.Protocol;
using Kapell.Mvcc;
using Kapell.Storage;

namespace Kapell.Etcd.Files.Snapshots;

/// <summary>Changes keys of a saved snapshot without running a member.</summary>
internal sealed class SnapshotEditor : IDisposable
{
    private readonly IDisk _disk;
    private readonly string _path;
    private readonly MvccStore _store;
    private readonly AuthTables _auth;
    private bool _isDisposed;

    /// <inheritdoc cref="SnapshotFile.Load"/>
    public SnapshotEditor(IDisk disk, string path)
    {
        (_disk, _path) = (disk, path);
        (_store, _auth) = SnapshotFile.Load(disk, path, checksHash: true, ScratchValues.Beside(disk, path));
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

    /// <summary>Returns the present keys from <paramref name="key"/> up to, but without, <paramref name="end"/>.</summary>
    /// <remarks>The list copies an entry at each access, so it needs the editor. Later changes do not show in it.</remarks>
    public IReadOnlyList<(byte[] Key, byte[] Value)> Range(ReadOnlySpan<byte> key, ReadOnlySpan<byte> end)
    {
        RangeResult found = new();
        _store.Range(new RangeQuery { Key = key, End = end }, found);
        return new Entries(this, found.Records);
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

    public void Dispose()
    {
        _isDisposed = true;
        _store.Dispose();
    }

    // The editor never compacts, so addresses stay valid.
    private (byte[] Key, byte[] Value) Copy(RecordAddress address)
    {
        ObjectDisposedException.ThrowIf(_isDisposed, this);
        KeyValueRecord record = _store.Read(address);
        return (record.Key.ToArray(), record.Value.ToArray());
    }

    private sealed class Entries(SnapshotEditor editor, List<RecordAddress> records) : IReadOnlyList<(byte[] Key, byte[] Value)>
    {
        public int Count => records.Count;

        public (byte[] Key, byte[] Value) this[int index] => editor.Copy(records[index]);

        public IEnumerator<(byte[] Key, byte[] Value)> GetEnumerator() => records.Select(editor.Copy).GetEnumerator();

        IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();
    }
}
