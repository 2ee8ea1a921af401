using System.Net.WebSockets;
using System.Runtime.Versioning;
using Microsoft.AspNetCore.Http;

namespace Kapell.Kubelet.Server;

/// <summary>
/// Serves exec and attach to WebSocket clients (KEP-4006) by mapping channels 0 to 4 (stdin, stdout, stderr, error, resize) to SPDY
/// streams. v5 adds a half-close: a message on channel 255 that holds the number of the channel to close.
/// </summary>
[SupportedOSPlatform("linux")]
internal static class WebSocketCommand
{
    private const string V5 = "v5.channel.k8s.io";
    private const string V4 = "v4.channel.k8s.io";
    private const int BufferBytes = 64 * 1024;
    private static readonly TimeSpan CloseTimeout = TimeSpan.FromSeconds(3);
    private const byte Stdin = 0, Stdout = 1, Stderr = 2, Error = 3, Resize = 4, CloseChannel = 255;

    public static bool Speaks(string protocol) => protocol is V5 or V4;

    public static async Task ServeAsync(HttpContext context, StreamingServer runtime, StreamSelection wanted,
        CancellationToken cancellation)
    {
        string protocol = WebSocketHandshake.Protocols(context).First(Speaks);
        (UpgradeAnswer answer, Stream stream) = await runtime.UpgradeAsync(
            [("Connection", "Upgrade"), ("Upgrade", "SPDY/3.1"), ("X-Stream-Protocol-Version", V4)], cancellation);
        await using (stream)
        {
            if (answer.Code != 101)
            {
                await KubeletServer.TextAsync(context, answer.Code, answer.Body);
                return;
            }

            using WebSocket socket = await WebSocketHandshake.AcceptAsync(context, protocol);
            using CancellationTokenSource over = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            SpdyConnection spdy = new(stream);
            Task reading = spdy.ReadAsync(over.Token);
            try
            {
                await JoinAsync(socket, spdy, wanted, over.Token);
            }
            catch (Exception e) when (e is WebSocketException or IOException)
            {
                // One side disconnected; closing the other connection passes that on.
            }
            finally
            {
                await over.CancelAsync();
                await reading;
            }
        }
    }

    private static async Task JoinAsync(WebSocket socket, SpdyConnection spdy, StreamSelection wanted, CancellationToken cancellation)
    {
        SemaphoreSlim sending = new(1);
        Task<SpdyStream> Open(string type) => spdy.OpenAsync([("streamtype", type)], cancellation);
        List<Task> outgoing = [];
        // Open the streams in the order of client-go's v2 to v4 protocols; the server waits until it has them all.
        SpdyStream error = await Open("error");
        SpdyStream? stdin = wanted.Stdin ? await Open("stdin") : null;
        if (wanted.Stdout)
        {
            outgoing.Add(PumpAsync(await Open("stdout"), Stdout, socket, sending, cancellation));
        }

        if (wanted.Stderr && !wanted.Tty)
        {
            outgoing.Add(PumpAsync(await Open("stderr"), Stderr, socket, sending, cancellation));
        }

        SpdyStream? resize = wanted.Tty ? await Open("resize") : null;
        using CancellationTokenSource receiving = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Task incoming = ReceiveAsync(socket, stdin, resize, receiving.Token);
        async Task FinishAsync()
        {
            // Clients stop reading at the exit status, so it must not overtake the output.
            await Task.WhenAll(outgoing);
            await PumpAsync(error, Error, socket, sending, cancellation);
        }

        Task done = FinishAsync();
        await Task.WhenAny(done, incoming);
        if (done.IsCompleted && socket.State is WebSocketState.Open or WebSocketState.CloseReceived)
        {
            await socket.CloseOutputAsync(WebSocketCloseStatus.NormalClosure, "", cancellation);
            // Cancelling the read aborts the connection and drops data in flight, so give the client time to answer the close frame.
            receiving.CancelAfter(CloseTimeout);
        }
        else
        {
            await receiving.CancelAsync();
        }

        await incoming;
    }

    private static async Task PumpAsync(SpdyStream from, byte channel, WebSocket socket, SemaphoreSlim sending,
        CancellationToken cancellation)
    {
        await foreach (byte[] bytes in from.Incoming.Reader.ReadAllAsync(cancellation))
        {
            byte[] message = [channel, .. bytes];
            await sending.WaitAsync(cancellation);
            try
            {
                await socket.SendAsync(message, WebSocketMessageType.Binary, endOfMessage: true, cancellation);
            }
            finally
            {
                sending.Release();
            }
        }
    }

    // A message may arrive in several parts; only its first byte is the channel number.
    private static async Task ReceiveAsync(WebSocket socket, SpdyStream? stdin, SpdyStream? resize, CancellationToken cancellation)
    {
        byte[] buffer = new byte[BufferBytes];
        try
        {
            byte channel = 0;
            bool start = true;
            while (true)
            {
                ValueWebSocketReceiveResult part = await socket.ReceiveAsync(buffer.AsMemory(), cancellation);
                if (part.MessageType == WebSocketMessageType.Close)
                {
                    return;
                }

                ReadOnlyMemory<byte> bytes = buffer.AsMemory(0, part.Count);
                if (start && bytes.Length > 0)
                {
                    channel = bytes.Span[0];
                    bytes = bytes[1..];
                }

                start = part.EndOfMessage;
                switch (channel)
                {
                    case Stdin when stdin is not null && bytes.Length > 0:
                        await stdin.WriteAsync(bytes, cancellation);
                        break;
                    case Resize when resize is not null && bytes.Length > 0:
                        await resize.WriteAsync(bytes, cancellation);
                        break;
                    case CloseChannel when bytes.Length > 0 && bytes.Span[0] == Stdin && stdin is not null:
                        await stdin.CloseAsync(cancellation);
                        break;
                }
            }
        }
        catch (Exception e) when (e is WebSocketException or IOException or OperationCanceledException)
        {
            // The client disconnected, or the command exited.
        }
    }
}
