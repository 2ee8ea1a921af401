using System.Buffers.Binary;
using System.Net;
using System.Net.WebSockets;
using System.Text;
using Kapell.Kubelet.Server;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Logging;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests kubectl exec over WebSocket, with a runtime that speaks SPDY and echoes its input.</summary>
public sealed class RemoteCommandTests
{
    private const byte Stdin = 0, Close = 255;

    private static CancellationToken Cancellation => TestContext.Current.CancellationToken;

    [Fact]
    public async Task The_channels_are_the_streams_of_the_command()
    {
        await using WebApplication runtime = await ServeAsync(RepeatAsync);
        await using WebApplication kubelet = await ServeAsync(c => RelayAsync(c, runtime, new StreamSelection(true, true, true, false)));
        using ClientWebSocket client = await ConnectAsync(kubelet, "v5.channel.k8s.io");
        await client.SendAsync(new byte[] { Stdin, (byte)'a', (byte)'b' }, WebSocketMessageType.Binary, endOfMessage: false, Cancellation);
        await client.SendAsync(new byte[] { Stdin, (byte)'c' }, WebSocketMessageType.Binary, endOfMessage: true, Cancellation);
        Assert.Equal("1 abc", await ReceiveAsync(client, "1 abc".Length - 1));
        await client.SendAsync(new byte[] { Close, Stdin }, WebSocketMessageType.Binary, endOfMessage: true, Cancellation);
        string[] last = [await ReceiveAsync(client), await ReceiveAsync(client)];
        Assert.Equal(["2 no more", """3 {"status":"Success"}"""], last);
        Assert.Equal("closed", await ReceiveAsync(client));
    }

    [Fact]
    public async Task A_terminal_has_a_size_and_no_stderr()
    {
        await using WebApplication runtime = await ServeAsync(RepeatAsync);
        await using WebApplication kubelet = await ServeAsync(c => RelayAsync(c, runtime, new StreamSelection(true, true, true, true)));
        using ClientWebSocket client = await ConnectAsync(kubelet, "v4.channel.k8s.io");
        await client.SendAsync("\u0004{\"Width\":80}"u8.ToArray(), WebSocketMessageType.Binary, endOfMessage: true, Cancellation);
        Assert.Equal("""1 {"Width":80}""", await ReceiveAsync(client));
    }

    [Fact]
    public async Task A_refusal_of_the_runtime_is_the_answer()
    {
        await using WebApplication runtime = await ServeAsync(static c =>
        {
            c.Response.StatusCode = StatusCodes.Status404NotFound;
            c.Response.ContentLength = 5;
            return c.Response.WriteAsync("gone\n", Cancellation);
        });
        await using WebApplication kubelet = await ServeAsync(c => RelayAsync(c, runtime, new StreamSelection(false, true, false, false)));
        using ClientWebSocket client = new();
        client.Options.AddSubProtocol("v5.channel.k8s.io");
        client.Options.CollectHttpResponseDetails = true;
        await Assert.ThrowsAsync<WebSocketException>(() => client.ConnectAsync(UrlOf(kubelet), Cancellation));
        Assert.Equal(HttpStatusCode.NotFound, client.HttpStatusCode);
    }

    private static Task RelayAsync(HttpContext context, WebApplication runtime, StreamSelection streams) => StreamRelay.RemoteCommandAsync(
        context, new StreamingServer(new Uri(runtime.Urls.Single() + "/exec/token"), TimeSpan.Zero, TimeProvider.System), streams,
        context.RequestAborted);

    private static Uri UrlOf(WebApplication app) => new(app.Urls.Single().Replace("http:", "ws:", StringComparison.Ordinal));

    private static async Task<ClientWebSocket> ConnectAsync(WebApplication kubelet, string protocol)
    {
        ClientWebSocket client = new();
        client.Options.AddSubProtocol(protocol);
        await client.ConnectAsync(UrlOf(kubelet), Cancellation);
        Assert.Equal(protocol, client.SubProtocol);
        return client;
    }

    /// <summary>Receives output of one channel.</summary>
    /// <param name="length">The bytes to wait for, including the channel byte: output may arrive in pieces.</param>
    /// <returns>The channel's number and the text, or "closed".</returns>
    private static async Task<string> ReceiveAsync(ClientWebSocket client, int length = 0)
    {
        byte[] buffer = new byte[1000];
        string text = "";
        do
        {
            WebSocketReceiveResult got = await client.ReceiveAsync(buffer, Cancellation);
            if (got.MessageType == WebSocketMessageType.Close)
            {
                return "closed";
            }

            text = (text.Length == 0 ? buffer[0] + " " : text) + Encoding.UTF8.GetString(buffer, 1, got.Count - 1);
        }
        while (text.Length - 1 < length);

        return text;
    }

    /// <summary>Echoes stdin and resize events to stdout. The command exits at the end of its input.</summary>
    private static async Task RepeatAsync(HttpContext context)
    {
        Assert.Equal("SPDY/3.1", context.Request.Headers.Upgrade);
        context.Response.Headers.Upgrade = "SPDY/3.1";
        await using Stream stream = await context.Features.GetRequiredFeature<IHttpUpgradeFeature>().UpgradeAsync();
        Dictionary<string, uint> streams = [];
        byte[] head = new byte[SpdyFrames.HeadBytes];
        while (await stream.ReadAtLeastAsync(head, head.Length, throwOnEndOfStream: false, Cancellation) == head.Length)
        {
            uint id = BinaryPrimitives.ReadUInt32BigEndian(head);
            byte[] body = new byte[BinaryPrimitives.ReadUInt32BigEndian(head.AsSpan(4)) & 0xFFFFFF];
            await stream.ReadExactlyAsync(body, Cancellation);
            if ((id & 0x80000000) != 0)
            {
                // The headers are not compressed, and an empty block of five bytes follows them.
                string name = ((string[])["stdin", "stdout", "stderr", "error", "resize"]).Single(
                    n => body.AsSpan(0, body.Length - 5).EndsWith(Encoding.ASCII.GetBytes(n)));
                streams[name] = BinaryPrimitives.ReadUInt32BigEndian(body);
                await stream.WriteAsync((byte[])[0x80, 3, 0, (byte)SpdyFrames.SynReply, 0, 0, 0, 4, .. body[..4]], Cancellation);
            }
            else if ((head[4] & SpdyFrames.FlagFin) == 0)
            {
                await stream.WriteAsync(SpdyFrames.Data(streams["stdout"], body, fin: false), Cancellation);
            }
            else
            {
                // The status is ahead of the last output, as with a slow client.
                await stream.WriteAsync(SpdyFrames.Data(streams["error"], """{"status":"Success"}"""u8, fin: true), Cancellation);
                await stream.WriteAsync(SpdyFrames.Data(streams["stderr"], "no more"u8, fin: true), Cancellation);
                await stream.WriteAsync(SpdyFrames.Data(streams["stdout"], [], fin: true), Cancellation);
            }
        }
    }

    private static async Task<WebApplication> ServeAsync(RequestDelegate serve)
    {
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.ConfigureKestrel(static k => k.Listen(IPAddress.Loopback, 0));
        WebApplication app = builder.Build();
        app.UseWebSockets();
        app.Run(serve);
        await app.StartAsync();
        return app;
    }
}
