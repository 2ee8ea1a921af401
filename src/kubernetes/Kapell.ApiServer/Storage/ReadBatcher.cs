using Kapell.Etcd.Client;
using Kapell.Transport;

namespace Kapell.ApiServer.Storage;

/// <summary>
/// Sends the reads of single keys that arrive while one is under way as one read-only transaction. No read joins a call that was sent
/// before it arrived, so all stay linearizable.
/// </summary>
internal sealed class ReadBatcher(IEtcdClient etcd, TimeProvider time)
{
    private const int BatchMax = 32; // a quarter of etcd's default --max-txn-ops

    /// <summary>New reads do not wait for a call of this age: its member may be lost, and the client may have found another.</summary>
    private static readonly TimeSpan Stalled = TimeSpan.FromMilliseconds(100);
    private readonly Lock _gate = new(); // guards the fields below
    private Batch? _next;
    private int _calls;
    private int _batchMax = BatchMax;
    private long _sentAt;

    /// <exception cref="EtcdException">The store did not answer.</exception>
    public async Task<EtcdRangeResult> ReadAsync(EtcdRange range, CancellationToken cancellation)
    {
        Batch? batch = null;
        Completion<EtcdRangeResult> answer = new();
        bool sends;
        lock (_gate)
        {
            if (_calls > 0 && _batchMax > 1)
            {
                batch = _next ??= new Batch();
                batch.Reads.Add(new EtcdGet(range));
                batch.Answers.Add(answer);
            }

            sends = batch is null || batch.Reads.Count >= _batchMax || time.GetElapsedTime(_sentAt) > Stalled;
            if (sends)
            {
                (_next, _calls, _sentAt) = (batch is null ? _next : null, _calls + 1, time.GetTimestamp());
            }
        }

        if (batch is not null)
        {
            _ = sends ? SendAsync(batch) : null;
            try
            {
                using CancellationTokenRegistration cancelled = answer.CancelBy(cancellation);
                return await answer.WaitAsync();
            }
            catch (EtcdException e) when (e.Kind == EtcdErrorKind.NoSpace)
            {
                return await etcd.RangeAsync(range, cancellation); // older releases of etcd refuse any transaction beyond their quota
            }
            catch (EtcdException e) when (e.IsOfDamagedValue || e.Kind == EtcdErrorKind.TooManyRequests)
            {
                return await etcd.RangeAsync(range, cancellation); // another reader's value may be the damaged or large one
            }
            catch (EtcdException e) when (e.Message.Contains("too many operations", StringComparison.Ordinal))
            {
                lock (_gate)
                {
                    _batchMax = Math.Min(_batchMax, batch.Reads.Count / 2); // the store has a lower --max-txn-ops
                }

                return await etcd.RangeAsync(range, cancellation);
            }
        }

        try
        {
            return await etcd.RangeAsync(range, cancellation);
        }
        finally
        {
            SendNext();
        }
    }

    private void SendNext()
    {
        Batch? batch;
        lock (_gate)
        {
            (batch, _next) = (_next, null);
            (_calls, _sentAt) = batch is null ? (_calls - 1, _sentAt) : (_calls, time.GetTimestamp());
        }

        _ = batch is null ? null : SendAsync(batch);
    }

    /// <summary>No one reader may cancel the call, so only the client's own timeout ends it. Its error goes to all readers.</summary>
    private async Task SendAsync(Batch batch)
    {
        try
        {
            EtcdTxnResult result = await etcd.TxnAsync(new EtcdTxn([], batch.Reads, []), CancellationToken.None);
            for (int i = 0; i < batch.Answers.Count; i++)
            {
                batch.Answers[i].Set(result.Reads[i]);
            }
        }
        catch (Exception e)
        {
            batch.Answers.ForEach(answer => answer.Fail(e));
        }

        SendNext();
    }

    private sealed class Batch
    {
        public List<EtcdOp> Reads { get; } = [];

        public List<Completion<EtcdRangeResult>> Answers { get; } = [];
    }
}
