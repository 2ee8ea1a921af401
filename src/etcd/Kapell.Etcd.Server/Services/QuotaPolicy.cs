using Google.Protobuf;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Mvcc;

namespace Kapell.Etcd.Server.Services;

internal enum QuotaVerdict
{
    Admit,

    /// <summary>The write may fit once a compaction has freed history, or pending writes have ended.</summary>
    Wait,

    Refuse,

    /// <summary>The write is within the quota, but the process has no memory for it.</summary>
    RefuseForMemory,
}

/// <summary>The space that a write needs.</summary>
/// <param name="Bytes">The size of the request, which bounds the history that it leaves.</param>
/// <param name="Growth">The bytes by which the current data grows at most.</param>
/// <param name="IsReserved">True if all keys that the write puts have a reserved prefix.</param>
internal readonly record struct WriteCost(int Bytes, long Growth, bool AddsKeys, bool IsReserved);

/// <summary>
/// The decisions of <c>--quota-policy=compact</c>: only current data can fill the store, and history is compacted under pressure. They are
/// made before a write is proposed, so members with different policies or versions apply the same log. Not thread-safe.
/// </summary>
/// <param name="reserved">The prefixes of the keys that a full store still accepts.</param>
internal sealed class QuotaPolicy(long quota, IReadOnlyList<ByteString> reserved)
{
    /// <summary>The size above which a write is the first to wait for a compaction.</summary>
    public const int LargeBytes = 32 << 10;

    /// <summary>The age below which no revision is compacted, so that watchers can keep up.</summary>
    public const long KeptMilliseconds = 2000;

    /// <summary>The growth of an update that a full store accepts. Kubernetes updates an object before it deletes it.</summary>
    private const int SmallGrowth = 4 << 10;

    private const int KeyOverheadBytes = 128;

    /// <summary>The copies of a new value that a process may come to hold: in the store, a watch cache and an informer.</summary>
    private const int Copies = 3;

    private long _pendingBytes;
    private long _pendingGrowth;
    private long _marginUsed;
    private (long Revision, long At)? _nextCompaction;

    /// <summary>The free memory and the limit of the margin, from <see cref="MemoryGuard"/>; null if only the quota counts.</summary>
    public (long Room, long Margin)? Memory { get; set; }

    /// <summary>The space beyond the quota for the writes that keep a full store usable, and the least room for history.</summary>
    private long Margin => Math.Min(quota / 8, Memory?.Margin ?? long.MaxValue);

    private long FreeMemory => Memory?.Room ?? long.MaxValue / 2;

    /// <summary>Admits a write without looking at its keys, if the store is far from its quota.</summary>
    public bool TryAdmitUnmeasured(long usedBytes, int bytes, out WriteCost cost)
    {
        cost = new WriteCost(bytes, bytes, AddsKeys: true, IsReserved: false);
        if (usedBytes + _pendingBytes + bytes > Math.Min(quota / 2, FreeMemory / Copies))
        {
            return false;
        }

        Begin(cost);
        return true;
    }

    /// <summary>Decides about a write. An admitted one counts as used space until <see cref="End"/>.</summary>
    public QuotaVerdict Judge(MvccStore store, IMessage request, int bytes, out WriteCost cost)
    {
        cost = AddPuts(store, request, new WriteCost(bytes, 0, AddsKeys: false, IsReserved: true));
        (long data, long history) = store.MeasureUsage();
        long excess = _pendingGrowth - Math.Min(quota - data, FreeMemory / Copies);

        // The margin counts only what this member has granted, so that it also exists after the quota was lowered below the data.
        _marginUsed = Math.Clamp(excess, 0, _marginUsed);
        bool canFreeMore = store.IsCompacting || store.CompactRevision < store.Revision;
        bool needsMargin = cost.Growth > 0 && excess + cost.Growth > 0;
        if (needsMargin && _marginUsed + cost.Growth > MarginFor(cost))
        {
            if (data + _pendingGrowth + cost.Growth > quota)
            {
                return QuotaVerdict.Refuse;
            }

            // The pending writes may turn out to cost less than their estimate, and history can be freed.
            bool mayFitLater = cost.Growth <= FreeMemory / Copies || (history > Margin && canFreeMore);
            return mayFitLater ? QuotaVerdict.Wait : QuotaVerdict.RefuseForMemory;
        }

        long historyMax = RoomForHistory(data) + (bytes > LargeBytes ? 0 : Margin);
        bool isHeartbeat = cost.IsReserved && bytes <= LargeBytes;
        if (history + _pendingBytes > historyMax && canFreeMore && !isHeartbeat)
        {
            return QuotaVerdict.Wait;
        }

        _marginUsed += needsMargin ? cost.Growth : 0;
        Begin(cost);
        return QuotaVerdict.Admit;
    }

    /// <summary>Reports that an admitted write was applied or has failed.</summary>
    public void End(WriteCost cost)
    {
        _pendingBytes -= cost.Bytes;
        _pendingGrowth -= cost.Growth;
        Check.That(_pendingBytes >= 0 && _pendingGrowth >= 0);
    }

    /// <summary>Returns the revision that the caller must compact to; null if no compaction is due.</summary>
    /// <param name="now">A monotonic time in milliseconds.</param>
    public long? TakeCompaction(MvccStore store, long now)
    {
        (long data, long history) = store.MeasureUsage();
        if (history <= RoomForHistory(data) / 2)
        {
            return null;
        }

        (long revision, long at) = _nextCompaction ??= (store.Revision, now);
        if (now - at < KeptMilliseconds)
        {
            return null;
        }

        _nextCompaction = (store.Revision, now);
        return revision > store.CompactRevision ? revision : null;
    }

    private long RoomForHistory(long data) => Math.Max(Math.Min(quota - data, FreeMemory), Margin);

    private long MarginFor(WriteCost cost) => cost switch
    {
        { IsReserved: true, Bytes: <= LargeBytes } => Margin,
        { IsReserved: true } or { AddsKeys: false, Growth: <= SmallGrowth } => Margin / 2,
        _ => 0,
    };

    private void Begin(WriteCost cost)
    {
        _pendingBytes += cost.Bytes;
        _pendingGrowth += cost.Growth;
    }

    /// <summary>Adds the puts of a request to a cost. Both branches of a transaction count.</summary>
    private WriteCost AddPuts(MvccStore store, IMessage? request, WriteCost cost)
    {
        if (request is TxnRequest txn)
        {
            foreach (RequestOp operation in txn.Success.Concat(txn.Failure))
            {
                cost = AddPuts(store, (IMessage?)operation.RequestPut ?? operation.RequestTxn, cost);
            }
        }

        if (request is not PutRequest put)
        {
            return cost;
        }

        bool exists = store.TryGet(put.Key.Span, 0, out RecordAddress before);
        long growth = exists ? put.Value.Length - store.Read(before).ValueLength : put.Key.Length + put.Value.Length + KeyOverheadBytes;
        return cost with
        {
            Growth = cost.Growth + Math.Max(0, growth),
            AddsKeys = cost.AddsKeys || !exists,
            IsReserved = cost.IsReserved && reserved.Any(prefix => put.Key.Span.StartsWith(prefix.Span)),
        };
    }
}
