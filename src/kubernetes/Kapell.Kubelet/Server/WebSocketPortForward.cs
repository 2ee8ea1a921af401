using System.Net.WebSockets;
using System.Runtime.Versioning;
using Microsoft.AspNetCore.Http;

namespace Kapell.Kubelet.Server;

/// <summary>
/// Port-forward over WebSocket (KEP-4006): the messages carry the bytes of a SPDY connection, which are relayed unchanged.
/// </summary>
[SupportedOSPlatform("linux")]
internal static class WebSocketPortForward
{
    public const string Tunnel = "SPDY/3.1+portforward.k8s.io";
    private const int BufferBytes = 32 * 1024;
    private static readonly TimeSpan CloseTimeout = TimeSpan.FromSeconds(3);

    public static async Task ServeAsync(HttpContext context, StreamingServer runtime, CancellationToken cancellation)
    {
        (UpgradeAnswer answer, Stream stream) = await runtime.UpgradeAsync(
            [("Connection", "Upgrade"), ("Upgrade", "SPDY/3.1"), ("X-Stream-Protocol-Version", "portforward.k8s.io")], cancellation);
        await using (stream)
        {
            if (answer.Code != 101)
            {
                await KubeletServer.TextAsync(context, answer.Code, answer.Body);
                return;
            }

            using WebSocket socket = await WebSocketHandshake.AcceptAsync(context, Tunnel);
            using CancellationTokenSource over = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            Task there = ToRuntimeAsync(socket, stream, over.Token);
            Task back = ToClientAsync(stream, socket, over.Token);
            if (await Task.WhenAny(there, back) == back)
            {
                over.CancelAfter(CloseTimeout); // Wait for the client's close frame: aborting could drop data in flight.
            }
            else
            {
                await over.CancelAsync();
            }

            await Task.WhenAll(there, back);
        }
    }

    private static async Task ToRuntimeAsync(WebSocket socket, Stream stream, CancellationToken cancellation)
    {
        byte[] buffer = new byte[BufferBytes];
        try
        {
            while (await socket.ReceiveAsync(buffer.AsMemory(), cancellation) is { MessageType: not WebSocketMessageType.Close } part)
            {
                await stream.WriteAsync(buffer.AsMemory(0, part.Count), cancellation);
            }
        }
        catch (Exception e) when (e is WebSocketException or IOException or OperationCanceledException)
        {
            // The tunnel was closed.
        }
    }

    private static async Task ToClientAsync(Stream stream, WebSocket socket, CancellationToken cancellation)
    {
        byte[] buffer = new byte[BufferBytes];
        try
        {
            while (await stream.ReadAsync(buffer, cancellation) is var read and > 0)
            {
                await socket.SendAsync(buffer.AsMemory(0, read), WebSocketMessageType.Binary, endOfMessage: true, cancellation);
            }

            await socket.CloseOutputAsync(WebSocketCloseStatus.NormalClosure, "", cancellation);
        }
        catch (Exception e) when (e is WebSocketException or IOException or OperationCanceledException)
        {
            // The tunnel was closed.
        }
    }
}
