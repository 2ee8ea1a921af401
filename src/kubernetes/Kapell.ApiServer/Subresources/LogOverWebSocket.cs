using System.Net.WebSockets;
using System.Text;
using Kapell.ApiServer.Http;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Subresources;

/// <summary>Sends a byte stream as WebSocket messages, one way to the client.</summary>
/// <remarks>Kubernetes: util/wsstream Reader</remarks>
internal static class LogOverWebSocket
{
    private const string Binary = "binary.k8s.io";
    private const string Base64 = "base64.binary.k8s.io";
    private const int BufferBytes = 32 * 1024;

    public static async Task SendAsync(HttpContext context, Stream log, TimeProvider time, CancellationToken cancellation)
    {
        string protocol = WebSocketRequests.Choose(context.Request, Binary, Base64);
        using WebSocket socket = await WebSocketRequests.AcceptAsync(context, protocol);
        using CancellationTokenSource gone = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Task closed = WebSocketRequests.WaitForCloseAsync(socket, gone);
        try
        {
            // An initial empty message signals to the client that the stream is open.
            await SendAsync(socket, protocol, default, gone.Token);
            byte[] buffer = new byte[BufferBytes];
            int length;
            while ((length = await log.ReadAsync(buffer, gone.Token)) > 0)
            {
                await SendAsync(socket, protocol, buffer.AsMemory(0, length), gone.Token);
            }
        }
        catch (Exception e) when (e is WebSocketException or IOException or OperationCanceledException && gone.IsCancellationRequested)
        {
            // The client disconnected.
        }

        await WebSocketRequests.CloseAsync(socket, closed, gone, time);
    }

    private static ValueTask SendAsync(WebSocket socket, string protocol, ReadOnlyMemory<byte> bytes, CancellationToken cancellation) =>
        protocol == Base64
        ? socket.SendAsync(Encoding.ASCII.GetBytes(Convert.ToBase64String(bytes.Span)).AsMemory(), WebSocketMessageType.Text,
            endOfMessage: true, cancellation)
        : socket.SendAsync(bytes, WebSocketMessageType.Binary, endOfMessage: true, cancellation);
}
