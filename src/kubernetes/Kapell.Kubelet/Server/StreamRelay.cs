using System.Buffers;
using System.Runtime.Versioning;
using System.Text;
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
    private const int BufferBytes = 32 * 1024;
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

    /// <summary>Copies in both directions until one side closes.</summary>
    public static async Task CopyBothAsync(Stream a, Stream b, CancellationToken cancellation)
    {
        using CancellationTokenSource over = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Task there = CopyAsync(a, b, over.Token);
        Task back = CopyAsync(b, a, over.Token);
        await Task.WhenAny(there, back);
        await over.CancelAsync();
        await Task.WhenAll(there, back);
    }

    private static async Task CopyAsync(Stream from, Stream to, CancellationToken cancellation)
    {
        byte[] buffer = ArrayPool<byte>.Shared.Rent(BufferBytes);
        try
        {
            while (await from.ReadAsync(buffer, cancellation) is var read and > 0)
            {
                await to.WriteAsync(buffer.AsMemory(0, read), cancellation);
                await to.FlushAsync(cancellation);
            }
        }
        catch (Exception e) when (e is IOException or OperationCanceledException or ObjectDisposedException)
        {
            // A closed or reset connection is the normal end of a relayed stream.
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(buffer);
        }
    }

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
            await CopyBothAsync(client, stream, cancellation);
        }
    }

    private static string Clean(string? value) => new((value ?? "").Where(c => c is >= ' ' and < (char)127).ToArray());
}

/// <summary>The status and headers of an HTTP/1.1 upgrade response, and its body if the upgrade was refused.</summary>
internal sealed record UpgradeAnswer(int Code, IReadOnlyDictionary<string, string> Headers, string Body)
{
    private const int HeadBytesMax = 16 * 1024;

    public string Header(string name) => Headers.GetValueOrDefault(name, "");

    /// <summary>Reads the response head byte by byte, because anything after the empty line belongs to the upgraded protocol.</summary>
    public static async Task<UpgradeAnswer> ReadAsync(Stream stream, CancellationToken cancellation)
    {
        byte[] head = new byte[HeadBytesMax];
        int length = 0;
        while (length < 4 || !head.AsSpan(length - 4, 4).SequenceEqual("\r\n\r\n"u8))
        {
            if (length == head.Length || await stream.ReadAsync(head.AsMemory(length, 1), cancellation) == 0)
            {
                throw new IOException("the container runtime's streaming server sent an incomplete upgrade response");
            }

            length++;
        }

        string[] lines = Encoding.ASCII.GetString(head, 0, length).Split("\r\n");
        Dictionary<string, string> headers = new(StringComparer.OrdinalIgnoreCase);
        foreach (string line in lines.Skip(1).Where(l => l.Contains(':', StringComparison.Ordinal)))
        {
            string[] parts = line.Split(':', 2);
            headers[parts[0].Trim()] = parts[1].Trim();
        }

        string[] status = lines[0].Split(' ', 3);
        int code = status.Length > 1 && int.TryParse(status[1], out int n) ? n : 502;
        string body = "";
        if (code != 101 && int.TryParse(headers.GetValueOrDefault("Content-Length"), out int size) && size is > 0 and < HeadBytesMax)
        {
            byte[] bytes = new byte[size];
            await stream.ReadExactlyAsync(bytes, cancellation);
            body = Encoding.UTF8.GetString(bytes).TrimEnd();
        }

        return new UpgradeAnswer(code, headers, body);
    }
}
