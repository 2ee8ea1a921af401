using System.Buffers;
using System.IO.Pipelines;
using System.Net.WebSockets;
using Grpc.Core;
using Microsoft.AspNetCore.Http;

namespace Kapell.Etcd.Server.Gateway;

/// <summary>
/// The gateway channel for a WebSocket (RFC 6455), for clients such as browsers that cannot stream an HTTP body. Each request and response
/// is one JSON message. Errors are messages too, because the HTTP status was already sent.
/// </summary>
/// <remarks>etcd: server/embed/serve.go createMux, which uses tmc/grpc-websocket-proxy</remarks>
internal sealed class WebSocketChannel : IGatewayChannel
{
    private const string Bearer = "Bearer";
    private const string TokenCookie = "token";
    private const int ReadBytes = 4096;
    private static readonly TimeSpan FarewellPatience = TimeSpan.FromSeconds(2);

    private readonly HttpContext _context;
    private readonly WebSocket _socket;
    private readonly Pipe _requests = new();
    private readonly CancellationTokenSource _gone;
    private readonly TimeProvider _time;
    private readonly Task _reading;

    private WebSocketChannel(HttpContext context, WebSocket socket, TimeProvider time)
    {
        (_context, _socket, _time) = (context, socket, time);
        _gone = CancellationTokenSource.CreateLinkedTokenSource(context.RequestAborted);
        Gone = _gone.Token;
        _reading = ReadAllAsync();
    }

    public PipeReader Requests => _requests.Reader;

    public bool HasBegun { get; private set; }

    public CancellationToken Gone { get; }

    /// <summary>
    /// The auth token. Browsers cannot set headers, so it may also come as a cookie or as the subprotocol after "Bearer".
    /// </summary>
    public string? Authorization =>
        _context.Request.Cookies.TryGetValue(TokenCookie, out string? cookie) ? $"{Bearer} {cookie}"
        : _context.Request.Headers.SecWebSocketProtocol.ToString().Split(Bearer + ",", 2) is [_, { } token] ? $"{Bearer} {token.Trim(' ')}"
        : _context.Request.Headers.Authorization.ToString() is { Length: > 0 } given ? given : null;

    /// <param name="context">The WebSocket upgrade request.</param>
    /// <param name="time">The clock for the close handshake's timeout.</param>
    public static async Task<WebSocketChannel> AcceptAsync(HttpContext context, TimeProvider time)
    {
        // A client that offers subprotocols expects the response to select one.
        bool bearer = context.Request.Headers.SecWebSocketProtocol.ToString().StartsWith(Bearer, StringComparison.Ordinal);
        return new WebSocketChannel(context, await context.WebSockets.AcceptWebSocketAsync(bearer ? Bearer : null), time);
    }

    public Task AnswerAsync(byte[] json) => SendAsync(json, Gone);

    public Task StreamAsync(byte[] line, CancellationToken cancellation)
    {
        HasBegun = true;
        return SendAsync(line.AsMemory(0, line.Length - 1), cancellation);
    }

    public Task RefuseAsync(Status status) =>
        Gone.IsCancellationRequested ? Task.CompletedTask
        : HasBegun ? StreamAsync(GatewayJson.StreamRefusal(status), Gone)
        : SendAsync(GatewayJson.Refusal(status), Gone);

    /// <summary>
    /// Sends the close frame and waits briefly for the client's, so that the last message is not lost with the connection.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        using CancellationTokenSource late = new(FarewellPatience, _time);
        await _requests.Reader.CompleteAsync();
        try
        {
            if (_socket.State is WebSocketState.Open or WebSocketState.CloseReceived)
            {
                await _socket.CloseOutputAsync(WebSocketCloseStatus.NormalClosure, null, late.Token);
                await _reading.WaitAsync(late.Token);
            }
        }
        catch (Exception e) when (e is WebSocketException or IOException or OperationCanceledException)
        {
            // The client has disconnected or did not answer the close frame.
        }

        _socket.Abort();
        await _reading;
        _socket.Dispose();
        _gone.Dispose();
    }

    private async Task SendAsync(ReadOnlyMemory<byte> json, CancellationToken cancellation)
    {
        try
        {
            await _socket.SendAsync(json, WebSocketMessageType.Text, endOfMessage: true, cancellation);
        }
        catch (WebSocketException e)
        {
            throw new IOException(e.Message, e);
        }
    }

    /// <summary>Copies client messages into the pipe, with back-pressure, until the client closes or disconnects.</summary>
    private async Task ReadAllAsync()
    {
        bool isRead = true;
        try
        {
            while (true)
            {
                ValueWebSocketReceiveResult received = await _socket.ReceiveAsync(_requests.Writer.GetMemory(ReadBytes),
                    CancellationToken.None);
                if (received.MessageType == WebSocketMessageType.Close)
                {
                    break;
                }

                if (!isRead)
                {
                    // The call has ended; discard messages until the close frame.
                    continue;
                }

                _requests.Writer.Advance(received.Count);
                if (received.EndOfMessage)
                {
                    _requests.Writer.Write("\n"u8);
                }

                isRead = !(await _requests.Writer.FlushAsync()).IsCompleted;
            }
        }
        catch (Exception e) when (e is WebSocketException or IOException or OperationCanceledException)
        {
            // Treat a broken connection like a close.
        }

        await _requests.Writer.CompleteAsync();
        await _gone.CancelAsync();
    }
}
