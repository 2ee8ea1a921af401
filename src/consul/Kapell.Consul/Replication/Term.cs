using System.Threading.Channels;
using Kapell.Consul.Tables;
using Kapell.Etcd.Client;
using Kapell.Etcd.Server.Embedded;

namespace Kapell.Consul.Replication;

/// <summary>
/// One period in which this server leads. It runs the writes one after another in memory, and commits all that have queued up in one
/// transaction, on the condition that nobody else has written the head. Any failure ends the term.
/// </summary>
internal sealed class Term(
    IEtcdClient store, EmbeddedMember local, MirrorHolder holder, ulong member, string datacenter, TimeSpan? reconnectTimeout,
    TimeProvider time)
{
    public const string NoSpace = "the store has reached 8 GiB";
    private const string DiskFull = "the write was not made: the disk of the leader's data folder is full; free some space";
    private const string MemoryFull = "the write was not made: the memory of the leader is full; delete keys, or give it more memory";
    private const int BatchBytes = 1 << 20, BatchWrites = 1024, QueueMax = 50_000;
    private const int CompactAfterRevisions = 5000, CompactAfterBytes = 32 << 20, RevisionsKept = 50;
    private readonly Channel<Write> _queue = Channel.CreateBounded<Write>(new BoundedChannelOptions(QueueMax) { SingleReader = true });
    private Mirror _mirror = holder.Current!;
    private Expiry _expiry = new(holder.Current!.State, datacenter, time.GetUtcNow(), reconnectTimeout);
    private long _compacted, _uncompactedBytes;

    /// <summary>Runs a write, which may throw to refuse itself. Its effects are durable when the task completes.</summary>
    /// <returns>False if this server does not lead, and nothing was written.</returns>
    /// <exception cref="ConsulException">The write refused itself, or its outcome is unknown.</exception>
    public Task<bool> WriteAsync(Action<Draft> apply) => Submit(new Write(apply, null));

    /// <summary>Replaces the whole state, atomically.</summary>
    public Task<bool> ReplaceAsync(Func<State, State> replace)
    {
        ConsulException.ThrowIf(local.IsDiskFull, DiskFull, 507);
        return Submit(new Write(null, replace));
    }

    public Task<bool> StepTimersAsync(TimeSpan elapsed) => WriteAsync(draft => _expiry.Step(draft, elapsed));

    /// <summary>Takes over the head, and then writes until that fails or is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellation)
    {
        List<Write> batch = [];
        try
        {
            // Even a head with this member's ID may be from a term that ended before the other leader's lease did.
            bool followsOther = _mirror.Head.Leader != 0;

            // An interrupted restore may have left rows in the next generation.
            if (!await CommitAsync(_mirror.State, _mirror.Head, [StoreLayout.DeleteGeneration(_mirror.Head.Generation + 1)], [],
                cancellation))
            {
                return;
            }

            await Task.Delay(followsOther ? MirrorHolder.Lease * 1.2 : TimeSpan.Zero, time, cancellation);
            holder.Leading = member;
            for (bool leads = true; leads && await _queue.Reader.WaitToReadAsync(cancellation); batch.Clear())
            {
                leads = _queue.Reader.TryPeek(out Write? first) && first.Replace is not null
                    ? await ReplaceNextAsync(batch, cancellation) : await WriteBatchAsync(batch, cancellation);
                batch.ForEach(write => write.Finish(leads));
                await CompactAsync(cancellation);
            }
        }
        catch (Exception e)
        {
            batch.ForEach(write => write.TrySetException(e is EtcdException { Kind: EtcdErrorKind.NoSpace }
                ? new ConsulException($"the write was not made: {NoSpace}", 507)
                : new ConsulException($"leadership lost while committing log: the write may or may not have happened ({e.Message})")));
            throw;
        }
        finally
        {
            holder.Leading = 0;
            _queue.Writer.Complete();
            while (_queue.Reader.TryRead(out Write? waiting))
            {
                waiting.Finish(isDone: false);
            }
        }
    }

    /// <summary>True if a write creates a key that is no lock. Failover needs all other writes, so they go on with a full disk.</summary>
    private static bool AddsPlainKey(Draft draft) => draft.Changed.Exists(key => key.StartsWith(Keys.Values, StringComparison.Ordinal)
        && draft.State[key] is { } row && row.CreateIndex == draft.Index && KeyTable.HolderOf(row).Length == 0);

    private Task<bool> Submit(Write write) => _queue.Writer.TryWrite(write) ? write.Task : Task.FromResult(false);

    private async Task<bool> WriteBatchAsync(List<Write> batch, CancellationToken cancellation)
    {
        (State state, long bytes, DateTimeOffset now) = (_mirror.State, 0, time.GetUtcNow());
        HashSet<string> changed = [];
        while (bytes < BatchBytes && batch.Count < BatchWrites && _queue.Reader.TryPeek(out Write? write) && write.Apply is { } apply
            && _queue.Reader.TryRead(out _))
        {
            batch.Add(write);
            Draft draft = new(state, now);
            try
            {
                apply(draft);
                ConsulException.ThrowIf(local.IsDiskFull && AddsPlainKey(draft), DiskFull, 507);
                ConsulException.ThrowIf(!local.HasMemoryFor(draft.Changed.Sum(static key => key.Length)) && AddsPlainKey(draft),
                    MemoryFull, 507);
            }
            catch (Exception e)
            {
                write.Refusal = e;
                continue;
            }

            state = draft.State;
            changed.UnionWith(draft.Changed);
            bytes += draft.Changed.Sum(key => (long)key.Length + (state[key]?.Encoded.Length ?? 0));
            _expiry.Observe(draft);
        }

        // An answer without a change, such as a failed compare-and-swap, is a read: it must not come from an outdated state.
        _uncompactedBytes += bytes;
        return changed.Count == 0 ? await holder.ConfirmAsync(trustsLease: true)
            : await CommitAsync(state, _mirror.Head, StoreLayout.Operations(_mirror.Head.Generation, state, changed), changed,
                cancellation);
    }

    private async Task<bool> ReplaceNextAsync(List<Write> batch, CancellationToken cancellation)
    {
        batch.Add(await _queue.Reader.ReadAsync(cancellation));
        (State state, int next, long bytes) = (batch[0].Replace!(_mirror.State), _mirror.Head.Generation + 1, 0);
        List<EtcdOp> operations = [];
        foreach (Row row in state.Rows)
        {
            operations.Add(new EtcdPut(StoreLayout.KeyOf(next, row.Key), row.Encoded));
            if ((bytes += row.Key.Length + row.Encoded.Length) > BatchBytes)
            {
                if (!await CommitAsync(_mirror.State, _mirror.Head, operations, [], cancellation))
                {
                    return false;
                }

                (operations, bytes) = ([], 0);
            }
        }

        _expiry = new Expiry(state, datacenter, time.GetUtcNow(), reconnectTimeout);
        return await CommitAsync(state, _mirror.Head with { Generation = next }, [.. operations, StoreLayout.DeleteGeneration(next - 1)],
            null,
            cancellation);
    }

    /// <returns>False if another server has taken over the head.</returns>
    private async Task<bool> CommitAsync(State state, Head head, List<EtcdOp> operations, IEnumerable<string>? changed,
        CancellationToken cancellation)
    {
        head = head with { Index = state.Index, Leader = member };
        operations.Add(StoreLayout.Put(head));
        long began = time.GetTimestamp();
        TaskCompletionSource<bool> published = new(TaskCreationOptions.RunContinuationsAsynchronously);
        holder.Commit = published.Task;
        try
        {
            EtcdTxnResult result = await store.TxnAsync(
                new EtcdTxn([new EtcdCompare(EtcdCompareTarget.ModRevision, StoreLayout.HeadKey, _mirror.Revision)], operations, []),
                cancellation);
            if (result.Succeeded)
            {
                ShareValues(state, new StoredRows(local, head.Generation, result.Revision), changed);
                holder.Publish(_mirror = new Mirror(state, head, result.Revision), changed);
                holder.Confirmed(member, began);
                published.SetResult(true);
            }

            return result.Succeeded;
        }
        finally
        {
            published.TrySetResult(false);
        }
    }

    /// <param name="changed">Null if all rows are new.</param>
    private void ShareValues(State next, StoredRows stored, IEnumerable<string>? changed)
    {
        foreach (string key in changed ?? next.Range(Keys.Values).Select(static row => row.Key))
        {
            if (key.StartsWith(Keys.Values, StringComparison.Ordinal))
            {
                _mirror.State[key]?.Retain();
                stored.Adopt(next[key]);
            }
        }
    }

    private async ValueTask CompactAsync(CancellationToken cancellation)
    {
        long target = _mirror.Revision - RevisionsKept;
        if (target - _compacted > CompactAfterRevisions || (_uncompactedBytes > CompactAfterBytes && target > _compacted))
        {
            (_compacted, _uncompactedBytes) = (target, 0);
            try
            {
                await store.CompactAsync(target, cancellation);
            }
            catch (EtcdException e) when (e.Kind == EtcdErrorKind.Compacted)
            {
                // An earlier leader has compacted this far.
            }
        }
    }

    private sealed class Write(Action<Draft>? apply, Func<State, State>? replace)
        : TaskCompletionSource<bool>(TaskCreationOptions.RunContinuationsAsynchronously)
    {
        public Action<Draft>? Apply => apply;

        public Func<State, State>? Replace => replace;

        public Exception? Refusal { get; set; }

        public void Finish(bool isDone) => _ = isDone && Refusal is not null ? TrySetException(Refusal) : TrySetResult(isDone);
    }
}
