using Kapell.Storage;

namespace Kapell.Mvcc;

/// <summary>
/// Incrementally computes the hash that etcd's HashKV returns for the same history: a CRC-32C over the bucket name, then the revision and
/// key-value pair of every change up to a revision. A record from before the compaction is included only if it is still current at that
/// revision; if no key exists at that revision, the whole state at the compaction is included.
/// </summary>
/// <remarks>etcd: server/storage/mvcc/hash.go</remarks>
public sealed class StoreHash
{
    private readonly RevisionSource _source;
    private readonly byte[] _key = new byte[RevisionKey.BytesMax];
    private uint _value = Crc32C.Compute("key"u8);

    internal StoreHash(RevisionSource source) => _source = source;

    /// <summary>Computes the hash in one call. Only the store's writer may call it.</summary>
    public static uint Compute(MvccStore store, long revision)
    {
        StoreHash hash = store.BeginHash(revision);
        uint value = hash.Take(static work => work(), int.MaxValue, CancellationToken.None);
        hash.End();
        return value;
    }

    /// <inheritdoc cref="RevisionSource.Find"/>
    public uint Take(Action<Action> guarded, int budget, CancellationToken stopping)
    {
        using (_source)
        {
            _source.Find(guarded, budget, stopping);
            bool more = true;
            while (more)
            {
                stopping.ThrowIfCancellationRequested();
                guarded(() => more = _source.Next(Add, budget));
            }
        }

        return _value;
    }

    /// <inheritdoc cref="RevisionSource.End"/>
    public void End() => _source.End();

    private void Add(RevisionKey key, in KeyValueRecord record)
    {
        int length = key.Write(_key);
        _value = Crc32C.Append(_value, _key.AsSpan(0, length));

        // In etcd's database a tombstone holds only its key.
        _value = Crc32C.Append(_value, key.IsTombstone ? record.KeyField : record.Bytes);
    }
}
