using System.Net.WebSockets;
using System.Security.Cryptography;
using System.Text;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.ApiServer.Http;

/// <summary>The server side of the WebSocket handshake (RFC 6455 §4.2), for logs and watches.</summary>
/// <remarks>Kubernetes: util/wsstream</remarks>
internal static class WebSocketRequests
{
    private const string Magic = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"; // RFC 6455 §1.3
    private static readonly TimeSpan KeepAlive = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan CloseMax = TimeSpan.FromSeconds(3);

    public static bool Is(HttpRequest request) =>
        request.Headers.Upgrade.ToString().Equals("websocket", StringComparison.OrdinalIgnoreCase)
        && request.Headers.Connection.ToString().Contains("upgrade", StringComparison.OrdinalIgnoreCase);

    /// <summary>The subprotocols that the client asks for, without the one that carries its token.</summary>
    public static string[] Asked(HttpRequest request) =>
    [
        .. request.Headers.SecWebSocketProtocol.SelectMany(
            h => (h ?? "").Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries))
            .Where(p => !p.StartsWith(CallerCredentials.TokenProtocol, StringComparison.Ordinal)),
    ];

    /// <summary>The first requested subprotocol that is in <paramref name="offered"/>; empty if the client requests none.</summary>
    /// <exception cref="StatusException">400: no requested subprotocol is offered.</exception>
    public static string Choose(HttpRequest request, params ReadOnlySpan<string> offered)
    {
        string[] asked = Asked(request);
        foreach (string protocol in asked)
        {
            if (offered.Contains(protocol))
            {
                return protocol;
            }
        }

        return asked.Length == 0 ? "" : throw new StatusException(Status.BadRequest(
            $"requested protocol(s) are not supported: [{string.Join(' ', asked)}]; supports [{string.Join(' ', offered!)}]"));
    }

    /// <exception cref="StatusException">400: the request is not HTTP/1.1, or has no Sec-WebSocket-Key.</exception>
    public static async Task<WebSocket> AcceptAsync(HttpContext context, string protocol)
    {
        string key = context.Request.Headers.SecWebSocketKey.ToString();
        if (key.Length == 0 || context.Features.Get<IHttpUpgradeFeature>() is not { IsUpgradableRequest: true } upgrade)
        {
            throw new StatusException(
                Status.BadRequest("the connection cannot be upgraded to a WebSocket: use HTTP/1.1 and send Sec-WebSocket-Key"));
        }

#pragma warning disable CA5350 // RFC 6455 prescribes SHA-1 for the handshake; it has no security function.
        string accept = Convert.ToBase64String(SHA1.HashData(Encoding.ASCII.GetBytes(key + Magic)));
#pragma warning restore CA5350
        context.Response.Headers.Upgrade = "websocket";
        context.Response.Headers.SecWebSocketAccept = accept;
        if (protocol.Length > 0)
        {
            context.Response.Headers.SecWebSocketProtocol = protocol;
        }

        Stream stream = await upgrade.UpgradeAsync();
        return WebSocket.CreateFromStream(stream, new WebSocketCreationOptions { IsServer = true, KeepAliveInterval = KeepAlive });
    }

    /// <summary>Discards incoming messages until the client closes the socket, then cancels <paramref name="gone"/>.</summary>
    public static async Task WaitForCloseAsync(WebSocket socket, CancellationTokenSource gone)
    {
        byte[] buffer = new byte[1024];
        try
        {
            while ((await socket.ReceiveAsync(buffer.AsMemory(), gone.Token)).MessageType != WebSocketMessageType.Close)
            {
                // Log and watch streams are one-way: messages from the client are ignored.
            }
        }
        catch (Exception e) when (e is WebSocketException or IOException or OperationCanceledException)
        {
            // A broken connection is handled like a close frame.
        }

        await gone.CancelAsync();
    }

    /// <summary>
    /// Sends a close frame and waits briefly for the client's. Closing the connection at once could lose data in transit.
    /// </summary>
    /// <param name="closed">The task of <see cref="WaitForCloseAsync"/>.</param>
    public static async Task CloseAsync(WebSocket socket, Task closed, CancellationTokenSource gone, TimeProvider time)
    {
        try
        {
            if (!gone.IsCancellationRequested)
            {
                await socket.CloseOutputAsync(WebSocketCloseStatus.NormalClosure, "", gone.Token);
                await closed.WaitAsync(CloseMax, time);
            }
        }
        catch (Exception e) when (e is WebSocketException or IOException or OperationCanceledException or TimeoutException)
        {
            // The client disconnected or did not answer the close frame.
        }

        await gone.CancelAsync();
        await closed;
    }
}
