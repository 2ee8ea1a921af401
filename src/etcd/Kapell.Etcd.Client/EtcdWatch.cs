using System.Runtime.CompilerServices;
using Grpc.Core;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Client;

/// <summary>A watch on its own gRPC stream, which resumes after connection failures.</summary>
/// <remarks>etcd: client/v3/watch.go</remarks>
internal sealed class EtcdWatch(
    EtcdConnections connections, ReadOnlyMemory<byte> prefix, long startRevision, bool progressNotify, TimeProvider time)
    : IEtcdWatch, IDisposable
{
    private static readonly TimeSpan BackoffMax = TimeSpan.FromSeconds(2);

    // With this header, a member that has lost its leader closes the stream instead of staying silent.
    // etcd: client/v3/ctx.go WithRequireLeader
    private static readonly Metadata RequireLeader = new() { { "hasleader", "true" } };

    private readonly SemaphoreSlim _writing = new(1, 1);
    private readonly CancellationTokenSource _disposed = new();
    private AsyncDuplexStreamingCall<WatchRequest, WatchResponse>? _call;
    private CancellationTokenSource? _abort; // ends _call if its member hangs
    private EtcdConnections.Connection _connection = connections.Current; // the connection of _call
    private long _next = startRevision;
    private bool _created;

    /// <summary>
    /// False ends the watch with <see cref="EtcdErrorKind.Unavailable"/> when its connection fails, or when the store's revision is lower
    /// than the one before the start revision. Such a watch reports its creation as a first, empty batch.
    /// </summary>
    public bool Resumes { get; set; } = true;

    private MemberWatchdog Watchdog => connections.WatchdogOf(_connection, time);

    public async IAsyncEnumerable<EtcdWatchBatch> ReadAllAsync([EnumeratorCancellation] CancellationToken cancellation)
    {
        using CancellationTokenSource reading = CancellationTokenSource.CreateLinkedTokenSource(cancellation, _disposed.Token);
        TimeSpan backoff = TimeSpan.FromMilliseconds(50);
        while (true)
        {
            ThrowIfEnded(cancellation);
            WatchResponse? response = await NextAsync(reading.Token).ConfigureAwait(false);
            ThrowIfEnded(cancellation);
            if (!Resumes && (response is null || (response is { Created: true, Canceled: false }
                && response.Header.Revision < _next - 1)))
            {
                throw new EtcdException(EtcdErrorKind.Unavailable, response is null ? "the watch lost its connection"
                    : $"the member is at revision {response.Header.Revision}, behind the watch at {_next - 1}");
            }

            if (response is null)
            {
                await Task.Delay(backoff, time, reading.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                backoff = backoff * 2 > BackoffMax ? BackoffMax : backoff * 2;
                continue;
            }

            backoff = TimeSpan.FromMilliseconds(50);
            if (response.CompactRevision > 0)
            {
                throw new EtcdException(EtcdErrorKind.Compacted, "etcdserver: mvcc: required revision has been compacted")
                {
                    CompactRevision = response.CompactRevision,
                };
            }

            if (response.Canceled)
            {
                throw new EtcdException(EtcdErrorKind.Other, "etcd canceled the watch: " + response.CancelReason);
            }

            if (response.Created)
            {
                // Pin a watch "from now" to a concrete revision, so that resuming misses no event.
                _next = _next == 0 ? response.Header.Revision + 1 : _next;
                _created = true;
                if (!Resumes)
                {
                    yield return new EtcdWatchBatch([], _next - 1);
                }

                continue;
            }

            if (response.Events.Count > 0)
            {
                yield return Batch(response);
            }
            else if (_created)
            {
                // A progress notification advances the resume revision: the last event's revision may be compacted by the next resume.
                // etcd: client/v3/watch.go
                _next = Math.Max(_next, response.Header.Revision + 1);
                yield return new EtcdWatchBatch([], response.Header.Revision);
            }
        }
    }

    public async Task RequestProgressAsync(CancellationToken cancellation)
    {
        if (_call is not { } call || !_created)
        {
            return;
        }

        await _writing.WaitAsync(cancellation).ConfigureAwait(false);
        try
        {
            WatchRequest progress = new() { ProgressRequest = new WatchProgressRequest() };
            await call.RequestStream.SendAsync(progress, isLast: false, cancellation).ConfigureAwait(false);
        }
        catch (RpcException)
        {
            // The reader sees the same stream failure and resumes; the caller requests progress again later.
            return;
        }
        finally
        {
            _writing.Release();
        }
    }

    public void Dispose()
    {
        _disposed.Cancel();
        Close();
    }

    public ValueTask DisposeAsync()
    {
        Dispose();
        return ValueTask.CompletedTask;
    }

    private void ThrowIfEnded(CancellationToken cancellation)
    {
        cancellation.ThrowIfCancellationRequested();
        ObjectDisposedException.ThrowIf(_disposed.IsCancellationRequested, typeof(IEtcdWatch));
        connections.ThrowIfDisposed();
    }

    private EtcdWatchBatch Batch(WatchResponse response)
    {
        EtcdEvent[] events = new EtcdEvent[response.Events.Count];
        for (int i = 0; i < events.Length; i++)
        {
            Event e = response.Events[i];
            events[i] = new EtcdEvent(e.Type == Event.Types.EventType.Delete, EtcdClient.FromWire(e.Kv));
        }

        // A revision is split across responses only if the watch requests fragments, which this client never does.
        long last = events[^1].Entry.ModRevision;
        _next = last + 1;
        return new EtcdWatchBatch(events, last);
    }

    /// <summary>The next response, or null when the stream has failed or was cancelled, and has been closed.</summary>
    private async Task<WatchResponse?> NextAsync(CancellationToken cancellation)
    {
        CancellationTokenSource? abort = _abort;
        try
        {
            if (_call is not { } call)
            {
                _created = false;
                _connection = connections.Current;
                abort = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
                CallOptions options = new(RequireLeader, cancellationToken: abort.Token);
                if (connections.MayFailOver)
                {
                    Watchdog.Guard(abort, isWatch: true);
                }

                _abort = abort;
                _call = call = _connection.Watch.Watch(options);
                await call.RequestStream.SendAsync(new WatchRequest
                {
                    CreateRequest = new WatchCreateRequest
                    {
                        Key = EtcdClient.ToWire(prefix), RangeEnd = EtcdClient.ToWire(EtcdRange.EndOfPrefix(prefix.Span)),
                        StartRevision = _next, ProgressNotify = progressNotify,
                    },
                }, isLast: false, cancellation).ConfigureAwait(false);
            }

            if (await call.ResponseStream.MoveNext(cancellation).ConfigureAwait(false))
            {
                Watchdog.Heard();
                return call.ResponseStream.Current;
            }
        }
        catch (Exception) when (cancellation.IsCancellationRequested || abort is { IsCancellationRequested: true })
        {
            Close();
            return null;
        }
        catch (RpcException e)
        {
            EtcdException failure = EtcdErrors.From(e);
            if (!failure.IsOfMember && failure.Kind is not EtcdErrorKind.TooManyRequests && e.StatusCode is not StatusCode.Cancelled)
            {
                Close();
                throw failure;
            }
        }

        Close();
        connections.LeaveFailed(_connection);
        return null;
    }

    private void Close()
    {
        Interlocked.Exchange(ref _call, null)?.Dispose();
        if (Interlocked.Exchange(ref _abort, null) is { } abort)
        {
            Watchdog.Release(abort);
            abort.Dispose();
        }
    }
}
