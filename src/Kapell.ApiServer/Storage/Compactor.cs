using System.Globalization;
using System.Text;
using Kapell.Client;
using Kapell.Etcd.Client;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Storage;

/// <summary>
/// Lets the store forget revisions that are older than the interval, and at most a quarter more. Several servers agree through the version
/// of one key, so that one of them does it each time (upstream: etcd3/compact.go, which keeps up to two intervals).
/// </summary>
internal sealed class Compactor(IEtcdClient etcd, TimeSpan interval, TimeProvider time, ILogger log)
{
    private const int MarksPerInterval = 4;
    private static readonly byte[] Key = Encoding.ASCII.GetBytes("compact_rev_key");
    private readonly Queue<long> _marks = new(); // revisions of the last interval, one in each quarter
    private long _version;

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
    /// Notes the current revision, and compacts to the one of an interval ago. A server that finds the key changed by another one leaves
    /// this turn to it, and keeps its notes: servers that win in turn would otherwise never have an interval's worth.
    /// </summary>
    internal async Task MarkAsync(CancellationToken cancellation)
    {
        long outdated = _marks.Count == MarksPerInterval ? _marks.Dequeue() : 0;
        byte[] value = Encoding.ASCII.GetBytes(outdated.ToString(CultureInfo.InvariantCulture));
        EtcdTxnResult result = await etcd.TxnAsync(
            new EtcdTxn([new EtcdCompare(EtcdCompareTarget.Version, Key, _version)], [new EtcdPut(Key, value)],
                [new EtcdGet(new EtcdRange(Key))]), cancellation);
        _version = result.Succeeded ? _version + 1 : result.Reads[0].Entries.Count == 0 ? 0 : result.Reads[0].Entries[0].Version;
        _marks.Enqueue(result.Revision);
        if (result.Succeeded && outdated > 0)
        {
            await etcd.CompactAsync(outdated, cancellation);
        }
    }
}
