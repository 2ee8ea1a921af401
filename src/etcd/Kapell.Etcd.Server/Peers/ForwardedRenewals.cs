using Kapell.Etcd.Protocol;
using Kapell.Etcd.Rpc;
using Kapell.Transport;

namespace Kapell.Etcd.Server.Peers;

/// <summary>
/// Batches the lease renewals that a follower forwards to the leader. One request is in flight at a time and carries all renewals queued
/// before it, so the cost per renewal falls with the load. etcd sends one request each.
/// </summary>
/// <param name="ask">
/// Calls the leader and returns the replies in lease order, or a retryable error if it is not the leader or does not respond. Must time
/// out.
/// </param>
internal sealed class ForwardedRenewals(Func<long[], Task<(EtcdError? Error, LeaseKeepAliveResponse[] Replies)>> ask) : IDeferred
{
    /// <summary>The maximum number of leases in one request.</summary>
    public const int Most = 4096;

    /// <summary>The maximum size in bytes of a request, or of its response including an error text.</summary>
    public const int BytesMax = (Most * 10) + 512;

    private readonly Lock _lock = new(); // Guards _waiting and _asking.
    private readonly List<Waiting> _waiting = [];
    private bool _asking;

    /// <summary>Queues a renewal and returns the leader's reply, or the error of its batch.</summary>
    public Task<(EtcdError? Error, LeaseKeepAliveResponse? Reply)> RenewAsync(long id, CancellationToken cancellation)
    {
        Waiting one = new(id);
        lock (_lock)
        {
            _waiting.Add(one);
            if (_asking)
            {
                return one.Task.WaitAsync(cancellation);
            }

            _asking = true;
        }

        Begin();
        return one.Task.WaitAsync(cancellation);
    }

    /// <summary>Sends the queued renewals. Runs on the thread that ends the work batch, or on the thread pool.</summary>
    void IDeferred.Run()
    {
        Waiting[] some = Take();
        if (some.Length > 0)
        {
            _ = AskAsync(some);
        }
    }

    // Defer to the end of this thread's work batch, so that its other renewals join the request.
    private void Begin()
    {
        if (!WorkBatch.TakesTurn(this))
        {
            ThreadPool.UnsafeQueueUserWorkItem(static renewals => ((IDeferred)renewals).Run(), this, preferLocal: false);
        }
    }

    private async Task AskAsync(Waiting[] some)
    {
        try
        {
            (EtcdError? error, LeaseKeepAliveResponse[] replies) = await ask(Array.ConvertAll(some, static w => w.Id));
            Tell(some, error, replies);
        }
        catch (Exception e)
        {
            // Fail only this batch; later renewals get a new request.
            Array.ForEach(some, w => w.TrySetException(e));
        }

        Begin();
    }

    private Waiting[] Take()
    {
        lock (_lock)
        {
            int count = Math.Min(_waiting.Count, Most);
            Waiting[] some = [.. _waiting[..count]];
            _waiting.RemoveRange(0, count);
            _asking = count > 0;
            return some;
        }
    }

    // Completes the callers inline: their continuations are short, and their responses are flushed as one batch.
    private static void Tell(Waiting[] some, EtcdError? error, LeaseKeepAliveResponse[] replies)
    {
        bool batch = WorkBatch.TryBegin();
        for (int i = 0; i < some.Length; i++)
        {
            some[i].TrySetResult((error, error is null ? replies[i] : null));
        }

        if (batch)
        {
            WorkBatch.End();
        }
    }

    private sealed class Waiting(long id) : TaskCompletionSource<(EtcdError? Error, LeaseKeepAliveResponse? Reply)>
    {
        public long Id => id;
    }
}
