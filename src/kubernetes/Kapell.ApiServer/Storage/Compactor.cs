using System.Globalization;
using System.Text;
using Kapell.Client;
using Kapell.Etcd.Client;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Storage;

/// <summary>
/// Compacts etcd so that it keeps between 1 and 1.25 intervals of history; upstream keeps up to two. API servers coordinate by
/// compare-and-swap on one key's version, so that only one compacts each time.
/// </summary>
/// <remarks>Kubernetes: apiserver/pkg/storage/etcd3/compact.go</remarks>
internal sealed class Compactor(IEtcdClient etcd, TimeSpan interval, TimeProvider time, ILogger log)
{
    private const int MarksPerInterval = 4, HeartbeatsPerMark = 100;
    private static readonly byte[] Key = Encoding.ASCII.GetBytes("compact_rev_key");
    private readonly Queue<long> _marks = new(); // one revision for each quarter of the last interval
    private long _version, _lastMark, _compacted;
    private int _idleMarks; // consecutive marks with no other write between them

    /// <summary>Returns the revision of the last write that was no heartbeat. Null compacts heartbeats as soon as other writes.</summary>
    public Func<long>? LastChange { get; init; }

    public async Task RunAsync(CancellationToken stopping)
    {
        while (true)
        {
            await time.DelayAsync(interval / MarksPerInterval, stopping);
            try
            {
                await MarkAsync(stopping);
            }
            catch (EtcdException e)
            {
                StoreLog.CompactionFailed(log, e.Message);
            }
        }
    }

    /// <summary>
    /// Records the current revision, and compacts to the revision of one interval ago. A server that loses the compare-and-swap skips the
    /// compaction but keeps its recorded revisions; otherwise servers that win in turn would never cover a whole interval.
    /// </summary>
    internal async Task MarkAsync(CancellationToken cancellation)
    {
        // Once all other writes are compacted, a mark would only cause an fsync.
        if (_idleMarks >= MarksPerInterval && (await etcd.RangeAsync(new EtcdRange(Key), cancellation)).Revision == _lastMark)
        {
            return;
        }

        bool isQuiet = _compacted > 0 && LastChange?.Invoke() <= _compacted;
        if (isQuiet && (await etcd.RangeAsync(new EtcdRange(Key), cancellation)).Revision - _lastMark is >= 0 and < HeartbeatsPerMark)
        {
            return;
        }

        long outdated = _marks.Count == MarksPerInterval ? _marks.Dequeue() : 0;
        byte[] value = Encoding.ASCII.GetBytes(outdated.ToString(CultureInfo.InvariantCulture));
        EtcdTxn mark = new([new EtcdCompare(EtcdCompareTarget.Version, Key, _version)], [new EtcdPut(Key, value)],
            [new EtcdGet(new EtcdRange(Key))]);
        EtcdTxnResult result;
        try
        {
            result = await etcd.TxnAsync(mark, cancellation);
        }
        catch (EtcdException e) when (e.Kind == EtcdErrorKind.NoSpace)
        {
            // A full store refuses the mark, and only a compaction makes room for it.
            await CompactAsync((await etcd.RangeAsync(new EtcdRange(Key), cancellation)).Revision, cancellation);
            return;
        }

        _version = result.Succeeded ? _version + 1 : result.Reads[0].Entries.SingleOrDefault().Version;
        _marks.Enqueue(result.Revision);
        if (result.Succeeded && outdated > 0)
        {
            await CompactAsync(outdated, cancellation);
            _compacted = outdated;
        }

        (_idleMarks, _lastMark) = (result.Succeeded && result.Revision == _lastMark + 1 ? _idleMarks + 1 : 0, result.Revision);
    }

    private async Task CompactAsync(long revision, CancellationToken cancellation)
    {
        try
        {
            await etcd.CompactAsync(revision, cancellation);
        }
        catch (EtcdException e) when (e.Kind == EtcdErrorKind.Compacted)
        {
            // A store under pressure compacts by itself.
        }
    }
}
