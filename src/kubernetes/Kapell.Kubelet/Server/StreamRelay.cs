using System.Runtime.Versioning;
using Kapell.Transport.Relays;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.Kubelet.Server;

/// <summary>
/// Relays a client's upgraded connection to the runtime's streaming server. SPDY and the older WebSocket subprotocols (such as
/// channel.k8s.io) pass through unchanged. Newer ones are translated to SPDY, because not every runtime supports them.
/// </summary>
[SupportedOSPlatform("linux")]
internal static class StreamRelay
{
    private static readonly string[] Asked = ["X-Stream-Protocol-Version", "Sec-WebSocket-Key", "Sec-WebSocket-Version",
        "Sec-WebSocket-Protocol"];
    private static readonly string[] Answered = ["X-Stream-Protocol-Version", "Sec-WebSocket-Accept", "Sec-WebSocket-Protocol"];

    public static Task RemoteCommandAsync(HttpContext context, StreamingServer runtime, StreamSelection streams,
        CancellationToken cancellation)
    {
        return IsWebSocket(context) && WebSocketHandshake.Protocols(context).Any(WebSocketCommand.Speaks)
            ? WebSocketCommand.ServeAsync(context, runtime, streams, cancellation)
            : TunnelAsync(context, runtime, cancellation);
    }

    public static Task PortForwardAsync(HttpContext context, StreamingServer runtime, CancellationToken cancellation) =>
        IsWebSocketTunnel(context)
        ? WebSocketPortForward.ServeAsync(context, runtime, cancellation)
        : TunnelAsync(context, runtime, cancellation);

    /// <summary>Whether the client sends a whole SPDY connection through one WebSocket, rather than a channel for each port.</summary>
    public static bool IsWebSocketTunnel(HttpContext context) =>
        IsWebSocket(context) && WebSocketHandshake.Protocols(context).Contains(WebSocketPortForward.Tunnel);

    public static bool IsWebSocket(HttpContext context) =>
        context.Request.Headers.Upgrade.ToString().Equals("websocket", StringComparison.OrdinalIgnoreCase);

    private static async Task TunnelAsync(HttpContext context, StreamingServer runtime, CancellationToken cancellation)
    {
        List<(string, string)> headers = [("Connection", "Upgrade"), ("Upgrade", context.Request.Headers.Upgrade.ToString())];
        foreach (string name in Asked)
        {
            headers.AddRange(context.Request.Headers[name].Select(value => (name, Clean(value))));
        }

        (UpgradeAnswer answer, Stream stream) = await runtime.UpgradeAsync(headers, cancellation, context.Request.Method);
        await using (stream)
        {
            if (answer.Code != 101)
            {
                await KubeletServer.TextAsync(context, answer.Code, answer.Body);
                return;
            }

            context.Response.Headers.Upgrade = answer.Header("Upgrade");
            foreach (string name in Answered.Where(n => answer.Header(n).Length > 0))
            {
                context.Response.Headers[name] = answer.Header(name);
            }

            await using Stream client = await context.Features.GetRequiredFeature<IHttpUpgradeFeature>().UpgradeAsync();
            await ByteRelay.RunAsync(client, stream, TimeSpan.Zero, runtime.Time, cancellation);
        }
    }

    private static string Clean(string? value) => new((value ?? "").Where(c => c is >= ' ' and < (char)127).ToArray());
}
