using Kapell.ApiServer.Http;
using Kapell.Transport;
using Kapell.Transport.Http2;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Transport;

/// <summary>
/// Serves one HTTP/2 connection with the store's <see cref="Http2Connection"/>. Kestrel's own HTTP/2 passes each request through four
/// threads; here the thread that read a request usually also handles it and sends the answer.
/// </summary>
/// <param name="time">The real time.</param>
internal sealed class Http2Server(ConnectionContext connection, RequestDelegate handle, int streamsMax, TimeProvider time, ILogger log)
    : IThreadPoolWorkItem
{
    /// <summary>The limit of a request's headers, which is Go's http.DefaultMaxHeaderBytes. Twice as many end the connection.</summary>
    public const int HeaderBytesMax = 1 << 20;
    public const int HeadersMax = 10_000;
    public const int StreamWindowMax = 256 << 10;
    private const int StreamWindowMin = 64 << 10, ConnectionWindowMax = 1 << 30;
    private const int BodyBytesWanted = 100 * StreamWindowMax; // upstream's window for its default of 100 streams

    /// <summary>A connection without requests is closed after so many of Kestrel's heartbeats, which are a second apart.</summary>
    private const int IdleSecondsMax = 130;

    /// <summary>So many requests of a connection start before the other connections have their turn.</summary>
    private const int RequestsPerTurn = 8;
    private readonly Lock _lock = new(); // guards the fields below
    private readonly Queue<Http2Exchange> _waiting = new();
    private TaskCompletionSource? _drained;
    private int _unfinished, _idleSeconds;
    private bool _hasTurn;

    public ConnectionContext Connection => connection;

    public TimeProvider Time => time;

    /// <summary>Completes when the connection has ended, and all its handlers have returned.</summary>
    public async Task RunAsync()
    {
        IConnectionLifetimeNotificationFeature? lifetime = connection.Features.Get<IConnectionLifetimeNotificationFeature>();
        connection.Features.Get<IConnectionHeartbeatFeature>()?.OnHeartbeat(_ => CloseIfIdle(lifetime), this);
        int streamWindow = Math.Clamp(BodyBytesWanted / streamsMax, StreamWindowMin, StreamWindowMax);
        Http2Options options = new()
        {
            Begin = Begin,
            StreamsMax = streamsMax,
            HeaderBytesMax = 2 * HeaderBytesMax,
            StreamWindow = streamWindow,

            // As upstream, the connection has room for all streams, so that requests that wait for a seat never block a running one.
            ConnectionWindow = (int)Math.Min((streamsMax + 1L) * streamWindow, ConnectionWindowMax),
            HasBackpressure = true,
            Stopping = lifetime?.ConnectionClosedRequested ?? default,
        };
        await new Http2Connection(connection, options, time, new TlsTransport(connection)).RunAsync();
        lock (_lock)
        {
            _drained = _unfinished > 0 ? new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously) : null;
        }

        await (_drained?.Task ?? Task.CompletedTask);
    }

    /// <summary>Runs the handler of a request, and ends its stream.</summary>
    public async Task ServeAsync(Http2Exchange exchange)
    {
        try
        {
            if (exchange.TryBegin() is { } context)
            {
                await handle(context);
            }

            await exchange.FinishAsync();
        }
        catch (Exception e)
        {
            if (!exchange.RequestAborted.IsCancellationRequested)
            {
                HttpLog.Failed(log, exchange.Method, exchange.Path, e);
            }

            exchange.Fail();
        }
        finally
        {
            exchange.Release();
            lock (_lock)
            {
                (--_unfinished == 0 ? _drained : null)?.SetResult();
            }
        }
    }

    void IThreadPoolWorkItem.Execute()
    {
        lock (_lock)
        {
            for (int i = 0; i < RequestsPerTurn && _waiting.TryDequeue(out Http2Exchange? next); i++)
            {
                RunQueue.Post(next);
            }

            _hasTurn = _waiting.Count > 0;
            if (_hasTurn)
            {
                RunQueue.Post(this);
            }
        }
    }

    private Http2Exchange Begin(IHttp2Responder responder, Http2Stream stream)
    {
        lock (_lock)
        {
            // A stream that the client has reset no longer counts against its limit, but its handler may still run (CVE-2023-44487).
            if (_unfinished >= 4L * streamsMax)
            {
                throw new Http2Exception(Http2ErrorCode.EnhanceYourCalm, "too many requests were reset before they ended");
            }

            Http2Exchange exchange = new(this, (Http2Connection)responder, stream);
            _waiting.Enqueue(exchange);
            (_unfinished, _idleSeconds) = (_unfinished + 1, 0);
            if (!_hasTurn)
            {
                _hasTurn = true;
                RunQueue.Post(this);
            }

            return exchange;
        }
    }

    private void CloseIfIdle(IConnectionLifetimeNotificationFeature? lifetime)
    {
        lock (_lock)
        {
            _idleSeconds = _unfinished > 0 ? 0 : _idleSeconds + 1;
            if (_idleSeconds != IdleSecondsMax)
            {
                return;
            }
        }

        lifetime?.RequestClose();
    }
}
