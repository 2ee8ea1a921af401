using System.Buffers;
using System.IO.Pipelines;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Transport.Http2;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;

namespace Kapell.Etcd.Rpc.Ports;

/// <summary>
/// Serves HTTP/2 and HTTP/1.1 on one port, with or without TLS, by inspecting a connection's first bytes. HTTP/2 goes to
/// <see cref="Http2Connection"/>, the rest to Kestrel.
/// </summary>
/// <param name="keepAlive">Null disables keepalive pings.</param>
internal sealed class Http2Port(TimeProvider time, int streamsMax, KeepAlivePolicy? keepAlive)
{
    private const int StreamsMax = 100_000; // Cap per connection, because each stream costs memory.
    private readonly PingAckTimer _pongs = new(time);

    /// <summary>The gRPC server for this port; set before the port opens.</summary>
    public GrpcServer Server { get; set; } = null!;

    /// <summary>
    /// HTTP/2 connections wait for this task, as they do at an etcd member that has not joined yet. HTTP/1.1 (health, metrics) does not
    /// wait.
    /// </summary>
    public Task Opened { get; init; } = Task.CompletedTask;

    public async Task RunAsync(ConnectionDelegate next, ConnectionContext connection)
    {
        bool http2 = connection is IHttp2Transport; // The socket loop has already seen the HTTP/2 preface.
        CancellationToken stopping = connection.Features.Get<IConnectionLifetimeNotificationFeature>()?.ConnectionClosedRequested
            ?? CancellationToken.None;
        if (!http2)
        {
            using CancellationTokenSource late = new(FirstBytes.Timeout, time);
            using CancellationTokenSource over = CancellationTokenSource.CreateLinkedTokenSource(late.Token, stopping);
            try
            {
                http2 = await IsHttp2Async(connection.Transport.Input, over.Token);
            }
            catch (Exception e) when (e is OperationCanceledException or IOException)
            {
                // The client sent nothing: a port scan, or a forgotten idle connection.
                return;
            }
        }

        if (!http2)
        {
            await next(connection);
            return;
        }

        if (!Opened.IsCompleted)
        {
            using CancellationTokenSource gone = CancellationTokenSource.CreateLinkedTokenSource(connection.ConnectionClosed, stopping);
            await Opened.WaitAsync(gone.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!Opened.IsCompletedSuccessfully)
            {
                return;
            }
        }

        Http2Options options = new() { Begin = Server.Begin, StreamsMax = Math.Min(streamsMax, StreamsMax), KeepAlive = keepAlive,
            Pongs = _pongs, Stopping = stopping };
        await new Http2Connection(connection, options, time).RunAsync();
    }

    private static async Task<bool> IsHttp2Async(PipeReader input, CancellationToken cancellation)
    {
        while (true)
        {
            ReadResult result = await input.ReadAsync(cancellation);
            bool? decided = Decide(result.Buffer);
            if (decided is null && result.IsCompleted)
            {
                decided = false;
            }

            // Consume nothing. Mark the bytes as examined only if more are needed, so that only then the next read waits.
            input.AdvanceTo(result.Buffer.Start, decided is null ? result.Buffer.End : result.Buffer.Start);
            if (decided is { } known)
            {
                return known;
            }
        }
    }

    private static bool? Decide(ReadOnlySequence<byte> buffer)
    {
        Span<byte> first = stackalloc byte[(int)Math.Min(buffer.Length, FirstBytes.Count)];
        buffer.Slice(0, first.Length).CopyTo(first);
        return FirstBytes.AreHttp2(first);
    }
}
