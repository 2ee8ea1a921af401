using Kapell.Base;
using Kapell.Etcd.Replica.Machine;
using Kapell.Mvcc;

namespace Kapell.Etcd.Replica.Host;

/// <summary>A hash of the store, and the range of revisions that it covers.</summary>
/// <param name="StoreRevision">The store's current revision when the hash was requested.</param>
/// <param name="CompactRevision">The compacted revision; -1 before the first compaction, as in etcd.</param>
public readonly record struct HashedStore(long StoreRevision, long Revision, long CompactRevision, uint Hash);

/// <summary>
/// Computes hashes of this member's store, one at a time and incrementally between writes: ten million keys take seconds. Caches the last
/// few, because a compaction makes them impossible to recompute.
/// </summary>
/// <remarks>etcd: server/storage/mvcc/hash.go</remarks>
public sealed class StoreHashes(SharedStore shared) : IAsyncDisposable
{
    // etcd: server/storage/mvcc/hash.go hashStorageMaxSize
    private const int RememberedMax = 10;
    private const int PieceBytes = 512 * 1024;

    private readonly SemaphoreSlim _turn = new(1);
    private readonly CancellationTokenSource _stopping = new();
    private readonly Queue<HashedStore> _remembered = new(); // Guarded by a lock on itself.

    /// <param name="revision">The revision to hash; 0 for the current one.</param>
    /// <param name="times">Records the duration.</param>
    /// <exception cref="Grpc.Core.RpcException">The revision is compacted or in the future.</exception>
    internal async Task<HashedStore> TakeAsync(long revision, Histogram times, CancellationToken cancellation)
    {
        using CancellationTokenSource ending = CancellationTokenSource.CreateLinkedTokenSource(cancellation, _stopping.Token);
        await _turn.WaitAsync(ending.Token);
        long began = shared.Time.GetTimestamp();
        try
        {
            (HashedStore known, StoreHash? hash) = await shared.OwnAsync(
                replica => Begin(replica.Applier.Store, revision), static begun => begun.Hash?.End(), ending.Token);
            HashedStore taken = hash is null ? known : Remember(known with { Hash = await TakeAsync(hash, ending.Token) });
            times.Observe(shared.Time.GetElapsedTime(began).TotalSeconds);
            return taken;
        }
        finally
        {
            _turn.Release();
        }
    }

    /// <summary>Cancels a running hash and waits for it, so the store can be freed.</summary>
    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _turn.WaitAsync();
        _turn.Dispose();
        _stopping.Dispose();
    }

    private (HashedStore Known, StoreHash? Hash) Begin(MvccStore store, long revision)
    {
        if (ReplyEncoder.ToError(store.CheckRevision(revision)) is { } error)
        {
            throw error.ToException();
        }

        HashedStore known = new(store.Revision, revision <= 0 ? store.Revision : revision,
            store.CompactRevision == 0 ? -1 : store.CompactRevision, 0);
        lock (_remembered)
        {
            foreach (HashedStore before in _remembered)
            {
                // The store has since been compacted to this revision, so the earlier hash cannot be recomputed: return the cached one.
                if (before.Revision == known.Revision && known.Revision == known.CompactRevision
                    && before.CompactRevision < known.CompactRevision)
                {
                    return (before with { StoreRevision = store.Revision }, null);
                }
            }
        }

        return (known, store.BeginHash(known.Revision));
    }

    private async Task<uint> TakeAsync(StoreHash hash, CancellationToken cancellation)
    {
        try
        {
            return await Task.Run(() => hash.Take(shared.WhileUnchanged, PieceBytes, cancellation), CancellationToken.None);
        }
        finally
        {
            shared.PostOwned(hash.End);
        }
    }

    private HashedStore Remember(HashedStore taken)
    {
        lock (_remembered)
        {
            if (!_remembered.Any(r => r.Revision == taken.Revision && r.CompactRevision == taken.CompactRevision))
            {
                _remembered.Enqueue(taken);
                if (_remembered.Count > RememberedMax)
                {
                    _remembered.Dequeue();
                }
            }
        }

        return taken;
    }
}
