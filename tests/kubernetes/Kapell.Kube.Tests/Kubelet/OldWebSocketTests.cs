using System.Net;
using System.Net.WebSockets;
using System.Text;
using Kapell.Kubelet.Server;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests WebSocket subprotocols older than v4, which the runtime serves itself.</summary>
public class OldWebSocketTests
{
    [Theory]
    [InlineData("channel.k8s.io", false)]
    [InlineData("base64.channel.k8s.io", false)]
    [InlineData("v4.channel.k8s.io", true)]
    public async Task The_runtime_answers_the_client_itself(string protocol, bool isPortForward)
    {
        await using WebApplication runtime = await ServeAsync(async context =>
        {
            Assert.Equal([protocol], context.WebSockets.WebSocketRequestedProtocols);
            using WebSocket socket = await context.WebSockets.AcceptWebSocketAsync(protocol);
            await socket.SendAsync(Encoding.ASCII.GetBytes("from " + context.Request.Path), WebSocketMessageType.Binary, true,
                context.RequestAborted);
            await socket.CloseAsync(WebSocketCloseStatus.NormalClosure, "", context.RequestAborted);
        });
        StreamingServer address = new(new Uri(runtime.Urls.Single() + "/token"), TimeSpan.Zero, TimeProvider.System);
        await using WebApplication kubelet = await ServeAsync(context => isPortForward
            ? StreamRelay.PortForwardAsync(context, address, context.RequestAborted)
            : StreamRelay.RemoteCommandAsync(context, address, new StreamSelection(false, true, false, false), context.RequestAborted));
        using ClientWebSocket client = new();
        client.Options.AddSubProtocol(protocol);
        await client.ConnectAsync(new Uri(kubelet.Urls.Single().Replace("http:", "ws:", StringComparison.Ordinal)),
            TestContext.Current.CancellationToken);
        Assert.Equal(protocol, client.SubProtocol);
        byte[] buffer = new byte[100];
        WebSocketReceiveResult message = await client.ReceiveAsync(buffer, TestContext.Current.CancellationToken);
        Assert.Equal("from /token", Encoding.ASCII.GetString(buffer, 0, message.Count));
    }

    [Theory]
    [InlineData("80,443", "80 443", "")]
    [InlineData("", "0", "unable to parse \"\" as a port")]
    [InlineData("0", "0", "port \"0\" must be > 0")]
    [InlineData("70000", "0", "unable to parse \"70000\" as a port")]
    [InlineData(null, "", "query parameter \"port\" is required")]
    public void Ports_to_forward_are_validated_before_the_upgrade(string? asked, string ports, string why)
    {
        List<int> found = [];
        Assert.Equal(why.Length == 0, StreamEndpoints.TryPorts(asked, found, out string said));
        Assert.Equal((ports, why), (string.Join(' ', found), said));
    }

    private static async Task<WebApplication> ServeAsync(RequestDelegate serve)
    {
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.ConfigureKestrel(k => k.Listen(IPAddress.Loopback, 0));
        WebApplication app = builder.Build();
        app.UseWebSockets();
        app.Run(serve);
        await app.StartAsync();
        return app;
    }
}
