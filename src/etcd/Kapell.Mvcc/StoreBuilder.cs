using Kapell.Base;
using Kapell.Mvcc.Values;

namespace Kapell.Mvcc;

/// <summary>
/// Builds a store from changes in revision order, as an etcd database holds them; history before the compacted revision may be incomplete.
/// Disposing the builder without <see cref="Build"/> frees the store.
/// </summary>
public sealed class StoreBuilder : IDisposable
{
    private readonly MvccStore _store;
    private RevisionKey _last;
    private bool _built;

    /// <summary>Starts with an empty store.</summary>
    public StoreBuilder()
        : this(null)
    {
    }

    internal StoreBuilder(ValueFolder? folder)
    {
        _store = new MvccStore(null, folder);
        _store.RestoreBegin(1, 0);
    }

    /// <summary>The highest revision added so far; at least 1.</summary>
    public long LastRevision => Math.Max(_last.Main, 1);

    /// <summary>Adds a lease with its granted TTL.</summary>
    /// <exception cref="FormatException">The ID is zero or a duplicate, or the TTL is not positive.</exception>
    public void AddLease(long id, long ttlSeconds)
    {
        if (id == 0 || ttlSeconds <= 0 || !_store.Leases.Grant(id, ttlSeconds, now: 0))
        {
            throw new FormatException($"lease {id:x} of {ttlSeconds} s is invalid or a duplicate");
        }
    }

    /// <summary>Adds one change, whose revision must be above all earlier ones.</summary>
    /// <param name="bytes">The encoded mvccpb.KeyValue; of a tombstone only the key is used.</param>
    /// <exception cref="FormatException">The record is inconsistent or out of order.</exception>
    public void Add(RevisionKey at, ReadOnlySpan<byte> bytes)
    {
        bool rises = at.Main > _last.Main || (at.Main == _last.Main && at.Sub > _last.Sub);
        if (at.Main <= 0 || at.Sub > uint.MaxValue || (!rises && _last != default))
        {
            throw new FormatException($"revision {at.Main}.{at.Sub} after {_last.Main}.{_last.Sub}");
        }

        _last = at;
        KeyValueRecord record = KeyValueRecord.Parse(bytes);
        if (record.Key.IsEmpty)
        {
            // A record without a key only marks a bumped revision.
            // etcd: etcdutl/snapshot/v3_snapshot.go unsafeBumpBucketsRevision
            return;
        }

        long create = at.IsTombstone ? 0 : record.CreateRevision;
        long version = at.IsTombstone ? 0 : record.Version;
        bool sound = at.IsTombstone || (record.ModRevision == at.Main && create > 0 && create <= at.Main && version > 0);
        if (!sound)
        {
            throw new FormatException(
                $"the pair at revision {at.Main}.{at.Sub} says it was changed at {record.ModRevision}, created at {create}");
        }

        ReadOnlySpan<byte> value = at.IsTombstone ? default : record.Value;
        long lease = at.IsTombstone ? 0 : record.Lease;
        byte[] encoded = new byte[KeyValueRecord.SizeOf(record.Key.Length, value.Length, create, at.Main, version, lease)];
        KeyValueRecord.Write(encoded, record.Key, value, create, at.Main, version, lease);
        _store.RestoreRecord(encoded, (uint)at.Sub, at.IsTombstone, inLog: true);
    }

    /// <summary>Finishes the store, which the caller then owns.</summary>
    /// <param name="revision">The store's current revision; at least <see cref="LastRevision"/>.</param>
    /// <param name="compactRevision">The revision to compact to; 0 for none.</param>
    public MvccStore Build(long revision, long compactRevision)
    {
        Check.That(!_built && revision >= LastRevision && compactRevision <= revision);
        _built = true;
        _store.RestoreEnd(revision);
        if (compactRevision > 0)
        {
            _store.CompactAtOnce(compactRevision);
        }

        return _store;
    }

    /// <summary>Frees the store unless <see cref="Build"/> has handed it over.</summary>
    public void Dispose()
    {
        if (!_built)
        {
            _store.Dispose();
        }
    }
}
