using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Transport;
using Kapell.Transport.Polling;

namespace Kapell.Etcd.Server.Services;

/// <summary>Runs a <see cref="WatchSession"/> for one Watch call: one task receives requests, another sends responses.</summary>
/// <remarks>etcd: server/etcdserver/api/v3rpc/watch.go</remarks>
internal sealed class WatchStream : IDeferred, IDisposable
{
    private const int AnswersMax = 4096;

    /// <summary>Up to so many streams, such as those of a cluster's API servers, are served by the thread that applied a write.</summary>
    private const int Few = 16;

    private readonly SharedStore _shared;
    private readonly EtcdLimits _limits;
    private readonly WatchSession _session;
    private readonly Func<WatchCreateRequest, ValueTask<string?>> _judge;
    private readonly SemaphoreSlim _answerRoom = new(AnswersMax);
    private readonly Readiness _wake = new();
    private int _isSignaled;

    /// <param name="judge">Returns the reason to refuse a watch, or null.</param>
    public WatchStream(SharedStore shared, EtcdLimits limits, WatchCounts counts, Func<WatchCreateRequest, ValueTask<string?>> judge)
    {
        (_shared, _limits, _judge) = (shared, limits, judge);
        _session = new WatchSession(limits.RequestBytesMax + EtcdLimits.FrameBytes, counts, Wake);
    }

    public void Dispose() => _answerRoom.Dispose();

    void IDeferred.Run() => _wake.Set();

    public async Task RunAsync(
        IAsyncStreamReader<WatchRequest> requests, IServerStreamWriter<Reply> responses, CancellationToken cancellation)
    {
        using CancellationTokenSource ending = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        await using ITimer progress = _shared.Time.CreateTimer(_ => ProgressDue(), null, _limits.WatchProgressInterval,
            _limits.WatchProgressInterval);
        Task sending = SendAsync(responses, ending.Token);
        try
        {
            Task receiving = ReceiveAsync(requests, ending.Token);
            if (await Task.WhenAny(receiving, sending) == sending)
            {
                // Sending ended first, so stop the receiver; otherwise an idle client would keep the call open.
                await ending.CancelAsync();
                await Task.WhenAny(receiving);
                _ = receiving.Exception;
            }
            else
            {
                await receiving;
            }

            // A client that half-closes keeps its watches until it disconnects.
            await sending;
        }
        catch (Exception e) when (cancellation.IsCancellationRequested && e is OperationCanceledException or IOException or RpcException)
        {
            throw EtcdError.WatchCanceled.ToException();
        }
        finally
        {
            await ending.CancelAsync();
            await sending.ContinueWith(static _ => { }, CancellationToken.None, TaskContinuationOptions.None, TaskScheduler.Default);
            _shared.PostOwned(RemoveAll);
        }
    }

    private async Task ReceiveAsync(IAsyncStreamReader<WatchRequest> requests, CancellationToken cancellation)
    {
        while (await requests.MoveNext(cancellation))
        {
            WatchRequest request = requests.Current;
            switch (request.RequestUnionCase)
            {
                case WatchRequest.RequestUnionOneofCase.CreateRequest:
                    await CreateAsync(request.CreateRequest, cancellation);
                    break;
                case WatchRequest.RequestUnionOneofCase.CancelRequest:
                    await CancelAsync(request.CancelRequest.WatchId, cancellation);
                    break;
                case WatchRequest.RequestUnionOneofCase.ProgressRequest:
                    _session.WantProgress();
                    _session.Signal();
                    break;
            }
        }
    }

    private async Task CreateAsync(WatchCreateRequest request, CancellationToken cancellation)
    {
        string? refusal = request.StartRevision < 0 ? null : await _judge(request);
        await _answerRoom.WaitAsync(cancellation);
        if (_session.Create(request, refusal) is { } watcher)
        {
            await _shared.OwnAsync(
                replica =>
                {
                    _session.Register(watcher, replica.Applier.Store);
                    return true;
                },
                cancellation);
        }

        _session.Signal();
    }

    private async Task CancelAsync(long id, CancellationToken cancellation)
    {
        if (await RemoveAsync(id, cancellation))
        {
            await _answerRoom.WaitAsync(cancellation);
            _session.AnswerCanceled(id);
            _session.Signal();
        }
    }

    private async Task<bool> RemoveAsync(long id, CancellationToken cancellation)
    {
        if (_session.Remove(id) is not { } watcher)
        {
            return false;
        }

        return await _shared.OwnAsync(
            replica =>
            {
                WatchSession.Unregister(watcher, replica.Applier.Store);
                return true;
            },
            cancellation);
    }

    /// <summary>Unregisters all watchers after the call has ended. Runs on the store owner's thread.</summary>
    private void RemoveAll()
    {
        foreach (Watcher watcher in _session.RemoveAll())
        {
            WatchSession.Unregister(watcher, _shared.Store);
        }
    }

    private void Wake()
    {
        // At the end of the batch, the events share a packet with the answer to the write, and no other thread is woken.
        if (Interlocked.Exchange(ref _isSignaled, 1) == 0
            && !(_session.Counts.Streams <= Few && _session.WatcherCount <= Few && WorkBatch.TakesFlush(this)))
        {
            _wake.SetSoon();
        }
    }

    private void ProgressDue()
    {
        _session.ProgressDue();
        _session.Signal();
    }

    private async Task SendAsync(IServerStreamWriter<Reply> responses, CancellationToken cancellation)
    {
        List<Reply> replies = [];
        List<long> compacted = [];
        using CancellationTokenRegistration cancelled = _wake.SetBy(cancellation);
        while (true)
        {
            await _wake.WaitAsync();
            cancellation.ThrowIfCancellationRequested();
            Interlocked.Exchange(ref _isSignaled, 0);
            bool more = true;
            while (more)
            {
                more = Collect(replies, compacted);
                foreach (Reply reply in replies)
                {
                    await responses.WriteAsync(reply, cancellation);
                }

                replies.Clear();
                foreach (long id in compacted)
                {
                    if (_session.Remove(id) is { } watcher)
                    {
                        _shared.PostOwned(() => WatchSession.Unregister(watcher, _shared.Store));
                    }
                }

                compacted.Clear();
                if (more)
                {
                    await PolledSockets.LeaveLoop(); // a backlog must not keep a socket loop from its connections
                }
            }
        }
    }

    private bool Collect(List<Reply> replies, List<long> compacted)
    {
        _shared.EnterReading();
        try
        {
            bool more = _session.Collect(_shared.Store, _shared.Header, replies, compacted, out int answered);
            if (answered > 0)
            {
                _answerRoom.Release(answered);
            }

            return more;
        }
        finally
        {
            _shared.ExitReading();
        }
    }
}
