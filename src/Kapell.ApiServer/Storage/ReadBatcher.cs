using Kapell.Etcd.Client;

namespace Kapell.ApiServer.Storage;

/// <summary>
/// Sends the reads of single keys that arrive while one is under way as one read-only transaction. No read joins a call that was sent
/// before it arrived, so all stay linearizable.
/// </summary>
internal sealed class ReadBatcher(IEtcdClient etcd)
{
    private const int BatchMax = 32; // a quarter of etcd's default --max-txn-ops
    private readonly Lock _gate = new(); // guards the fields below
    private Batch? _next;
    private int _calls;

    /// <exception cref="EtcdException">The store did not answer.</exception>
    public async Task<EtcdRangeResult> ReadAsync(EtcdRange range, CancellationToken cancellation)
    {
        Batch? batch = null;
        int place = 0;
        lock (_gate)
        {
            if (_calls > 0)
            {
                batch = _next ??= new Batch();
                place = batch.Reads.Count;
                batch.Reads.Add(new EtcdGet(range));
            }

            if (batch is null || place == BatchMax - 1)
            {
                (_next, _calls) = (null, _calls + 1);
            }
        }

        if (batch is not null)
        {
            _ = place == BatchMax - 1 ? SendAsync(batch) : null;
            return (await batch.Answer.Task.WaitAsync(cancellation)).Reads[place];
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
            _calls -= batch is null ? 1 : 0;
        }

        _ = batch is null ? null : SendAsync(batch);
    }

    /// <summary>No one reader may cancel the call, so only the client's own timeout ends it. Its error goes to all readers.</summary>
    private async Task SendAsync(Batch batch)
    {
        try
        {
            batch.Answer.SetResult(await etcd.TxnAsync(new EtcdTxn([], batch.Reads, []), CancellationToken.None));
        }
        catch (Exception e)
        {
            batch.Answer.SetException(e);
        }

        SendNext();
    }

    private sealed class Batch
    {
        public List<EtcdOp> Reads { get; } = [];

        public TaskCompletionSource<EtcdTxnResult> Answer { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
