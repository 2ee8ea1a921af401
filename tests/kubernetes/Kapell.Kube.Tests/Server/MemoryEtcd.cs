using System.Runtime.CompilerServices;
using System.Text;
using Kapell.Etcd.Client;

namespace Kapell.Kube.Tests.Server;

/// <summary>An in-memory etcd with revisions, transactions, watches and compaction. Leases never expire.</summary>
internal sealed class MemoryEtcd : IEtcdClient
{
    // Guards everything below.
    private readonly Lock _lock = new();
    private readonly List<EtcdEvent> _history = [];
    private SortedDictionary<string, EtcdEntry> _current = new(StringComparer.Ordinal);
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private long _revision = 1;
    private long _compacted;
    private long _leases;
    private long _renewals;
    private long _requests;
    private int _connection; // a watch ends when this number changes

    /// <summary>The number of lease keep-alives.</summary>
    public long Renewals => Interlocked.Read(ref _renewals);

    /// <summary>True if watchers learn of writes to other keys only through a progress request, as with real etcd.</summary>
    public bool TellsOnRequest { get; init; }

    /// <summary>The number of read and write requests.</summary>
    public long Requests => Interlocked.Read(ref _requests);

    /// <summary>The revision of the last compaction.</summary>
    public long Compacted
    {
        get
        {
            lock (_lock)
            {
                return _compacted;
            }
        }
    }

    /// <summary>The delay before each change reaches a watcher.</summary>
    public TimeSpan WatchLag { get; set; }

    /// <summary>
    /// A hook that is called with <c>read:KEY</c> or <c>write:KEY</c> before each call. It may throw, or write to the store.
    /// </summary>
    public Action<string>? Before { get; set; }

    /// <summary>A hook that is called with <c>write:KEY</c> after each change. If it throws, the answer is lost.</summary>
    public Action<string>? After { get; set; }

    /// <summary>A key whose value a range cannot read.</summary>
    public string? Damaged { get; set; }

    /// <summary>The limit of etcd's --max-txn-ops.</summary>
    public int OperationsMax { get; init; } = int.MaxValue;

    public Task<EtcdRangeResult> RangeAsync(EtcdRange range, CancellationToken cancel)
    {
        Before?.Invoke("read:" + Text(range.Key));
        Interlocked.Increment(ref _requests);
        lock (_lock)
        {
            EtcdRangeResult result = Read(range);
            if (Damaged is null || !result.Entries.Any(entry => Text(entry.Key) == Damaged))
            {
                return Task.FromResult(result);
            }

            Grpc.Core.RpcException loss = new(new Grpc.Core.Status(Grpc.Core.StatusCode.DataLoss, "damaged"));
            return range.KeysOnly ? Task.FromResult(result with { Entries = [.. result.Entries.Select(e => e with { Value = default })] })
                : throw new EtcdException(EtcdErrorKind.Other, "damaged", loss);
        }
    }

    public Task<EtcdTxnResult> TxnAsync(EtcdTxn txn, CancellationToken cancel)
    {
        if (txn.Success.Count > OperationsMax)
        {
            throw new EtcdException(EtcdErrorKind.Other, "etcdserver: too many operations in txn request");
        }

        foreach (string call in txn is { Compare: [], Success: [EtcdGet, ..] }
            ? txn.Success.OfType<EtcdGet>().Select(static get => "read:" + Text(get.Range.Key))
            : ["write:" + (txn.Compare.Count > 0 ? Text(txn.Compare[0].Key) : "")])
        {
            Before?.Invoke(call);
        }

        Interlocked.Increment(ref _requests);
        TaskCompletionSource? changed = null;
        EtcdTxnResult result;
        lock (_lock)
        {
            bool holds = txn.Compare.All(Holds);
            List<EtcdRangeResult> reads = [];
            List<EtcdEvent> written = [];
            foreach (EtcdOp op in holds ? txn.Success : txn.Failure)
            {
                if (op is EtcdGet get)
                {
                    reads.Add(Read(get.Range));
                }
                else if (Write(op) is { } e)
                {
                    written.Add(e);
                }
            }

            if (written.Count > 0)
            {
                _revision++;
                _history.AddRange(written);
                changed = _changed;
                _changed = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            }

            result = new EtcdTxnResult(holds, _revision, reads);
        }

        if (changed is not null)
        {
            changed.SetResult();
            After?.Invoke("write:" + (txn.Compare.Count > 0 ? Text(txn.Compare[0].Key) : ""));
        }

        return Task.FromResult(result);
    }

    /// <summary>Returns the current content, for <see cref="RestoreAsync"/>.</summary>
    public IReadOnlyDictionary<string, EtcdEntry> Content()
    {
        lock (_lock)
        {
            return new Dictionary<string, EtcdEntry>(_current, StringComparer.Ordinal);
        }
    }

    /// <summary>Returns the writes after a revision, in order.</summary>
    public List<EtcdEvent> WritesAfter(long revision)
    {
        lock (_lock)
        {
            return _history[(_history.FindLastIndex(e => e.Entry.ModRevision <= revision) + 1)..];
        }
    }

    /// <summary>Restores an earlier content with ordinary writes, which watchers see.</summary>
    public Task RestoreAsync(IReadOnlyDictionary<string, EtcdEntry> content)
    {
        IReadOnlyDictionary<string, EtcdEntry> now = Content();
        EtcdOp[] writes =
        [
            .. now.Where(p => !content.ContainsKey(p.Key)).Select(static p => new EtcdDelete(p.Value.Key)),
            .. content.Where(p => !now.TryGetValue(p.Key, out EtcdEntry there) || !there.Value.Span.SequenceEqual(p.Value.Value.Span))
                .Select(static p => new EtcdPut(p.Value.Key, p.Value.Value, 0)),
        ];
        return TxnAsync(new EtcdTxn([], writes, []), CancellationToken.None);
    }

    /// <summary>Ends all watches, as a lost connection does. With a revision, also drops all later history, as a restore does.</summary>
    public void Restart(long? revision = null)
    {
        lock (_lock)
        {
            _revision = revision ?? _revision;
            _history.RemoveAll(e => e.Entry.ModRevision > _revision);
            _current = At(_revision);
            _connection++;
            _changed.SetResult();
            _changed = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        }
    }

    public Task CompactAsync(long revision, CancellationToken cancel)
    {
        lock (_lock)
        {
            _compacted = revision;
        }

        return Task.CompletedTask;
    }

    public Task<long> LeaseGrantAsync(long seconds, CancellationToken cancel) => Task.FromResult(Interlocked.Increment(ref _leases));

    public Task<long> LeaseKeepAliveAsync(long lease, CancellationToken cancel)
    {
        Interlocked.Increment(ref _renewals);
        return Task.FromResult(60L);
    }

    public Task LeaseRevokeAsync(long lease, CancellationToken cancel) => Task.CompletedTask;

    public Task<bool> HasOrderedProgressAsync(CancellationToken cancel) => Task.FromResult(TellsOnRequest);

    public IEtcdWatch Watch(ReadOnlyMemory<byte> prefix, long startRevision, bool progressNotify) =>
        new MemoryWatch(this, Text(prefix), startRevision);

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    private static string Text(ReadOnlyMemory<byte> bytes) => Encoding.UTF8.GetString(bytes.Span);

    private bool Holds(EtcdCompare compare)
    {
        EtcdEntry entry = _current.GetValueOrDefault(Text(compare.Key));
        return compare.Expected == compare.Target switch
        {
            EtcdCompareTarget.Version => entry.Version,
            EtcdCompareTarget.CreateRevision => entry.CreateRevision,
            _ => entry.ModRevision,
        };
    }

    /// <summary>Applies one write at the next revision.</summary>
    private EtcdEvent? Write(EtcdOp op)
    {
        long revision = _revision + 1;
        if (op is EtcdPut put)
        {
            EtcdEntry old = _current.GetValueOrDefault(Text(put.Key));
            EtcdEntry next = new(put.Key, put.Value, old.Version == 0 ? revision : old.CreateRevision, revision, old.Version + 1,
                put.Lease);
            _current[Text(put.Key)] = next;
            return new EtcdEvent(false, next);
        }

        ReadOnlyMemory<byte> key = ((EtcdDelete)op).Key;
        return _current.Remove(Text(key)) ? new EtcdEvent(true, new EtcdEntry(key, default, 0, revision, 0, 0)) : null;
    }

    private EtcdRangeResult Read(EtcdRange range)
    {
        if (range.Revision > 0 && range.Revision < _compacted)
        {
            throw new EtcdException(EtcdErrorKind.Compacted, "etcdserver: mvcc: required revision has been compacted");
        }

        if (range.Revision > _revision)
        {
            throw new EtcdException(EtcdErrorKind.FutureRevision, "etcdserver: mvcc: required revision is a future revision");
        }

        string from = Text(range.Key);
        string end = Text(range.End);
        SortedDictionary<string, EtcdEntry> state = range.Revision == 0 || range.Revision == _revision ? _current : At(range.Revision);
        EtcdEntry[] all = end.Length == 0
            ? state.TryGetValue(from, out EtcdEntry only) ? [only] : []
            : [.. state.Where(p => string.CompareOrdinal(p.Key, from) >= 0 && string.CompareOrdinal(p.Key, end) < 0)
                .Select(static p => p.Value)];
        bool more = range.Limit > 0 && all.Length > range.Limit;
        return new EtcdRangeResult(range.CountOnly ? [] : more ? all[..(int)range.Limit] : all, more, all.Length, _revision);
    }

    private SortedDictionary<string, EtcdEntry> At(long revision)
    {
        SortedDictionary<string, EtcdEntry> state = new(StringComparer.Ordinal);
        foreach (EtcdEvent e in _history.TakeWhile(e => e.Entry.ModRevision <= revision))
        {
            state.Remove(Text(e.Entry.Key));
            if (!e.IsDelete)
            {
                state[Text(e.Entry.Key)] = e.Entry;
            }
        }

        return state;
    }

    private sealed class MemoryWatch(MemoryEtcd store, string prefix, long startRevision) : IEtcdWatch
    {
        private readonly int _connection = Volatile.Read(ref store._connection);
        private volatile TaskCompletionSource _asked = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public async IAsyncEnumerable<EtcdWatchBatch> ReadAllAsync([EnumeratorCancellation] CancellationToken cancel)
        {
            long next = startRevision;
            yield return new EtcdWatchBatch([], next - 1); // as a watch that does not resume reports its creation
            while (true)
            {
                EtcdEvent[] events;
                Task changed;
                long revision;
                lock (store._lock)
                {
                    if (_connection != store._connection)
                    {
                        throw new EtcdException(EtcdErrorKind.Unavailable, "the watch lost its connection");
                    }

                    next = next == 0 ? store._revision + 1 : next;
                    if (next <= store._compacted)
                    {
                        throw new EtcdException(EtcdErrorKind.Compacted, "compacted") { CompactRevision = store._compacted };
                    }

                    int at = store._history.Count;
                    while (at > 0 && store._history[at - 1].Entry.ModRevision >= next)
                    {
                        at--;
                    }

                    events = [.. store._history.Skip(at).Where(e => Text(e.Entry.Key).StartsWith(prefix, StringComparison.Ordinal))];
                    changed = store._changed.Task;
                    revision = store._revision;
                }

                TaskCompletionSource asked = _asked;
                if (store.TellsOnRequest && events.Length == 0 && !asked.Task.IsCompleted)
                {
                    await Task.WhenAny(changed, asked.Task).WaitAsync(cancel);
                    continue;
                }

                if (asked.Task.IsCompleted)
                {
                    _asked = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
                    yield return new EtcdWatchBatch(events, revision);
                    next = revision + 1;
                    continue;
                }

                if (revision >= next)
                {
                    next = revision + 1;
                    await Task.Delay(store.WatchLag, cancel);
                    yield return new EtcdWatchBatch(events, revision);
                }

                await changed.WaitAsync(cancel);
            }
        }

        public Task RequestProgressAsync(CancellationToken cancel)
        {
            _asked.TrySetResult();
            return Task.CompletedTask;
        }

        public ValueTask DisposeAsync() => ValueTask.CompletedTask;
    }
}
