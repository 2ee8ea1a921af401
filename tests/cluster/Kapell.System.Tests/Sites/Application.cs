using System.Net;
using System.Net.Sockets;
using System.Net.WebSockets;
using Kapell.SystemTests.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Net.Http.Headers;

namespace Kapell.SystemTests.Sites;

/// <summary>The backend of both proxies. It runs in the test's process, and listens on a lab's machine.</summary>
internal static class Application
{
    public const int Port = 9100, GrpcPort = 9101;

    /// <summary>Two replicas, and an address on which nothing listens.</summary>
    public const string First = "198.18.0.1", Second = "198.18.0.2", Dead = "198.18.0.3";

    public static async Task<WebApplication> StartAsync(MachineNetwork network, CancellationToken cancellation)
    {
        Dictionary<EndPoint, Socket> sockets = [];
        foreach ((string address, int port) in new[] { (First, Port), (Second, Port), (First, GrpcPort) })
        {
            Socket socket = await network.CreateSocketAsync(cancellation);
            socket.Bind(new IPEndPoint(IPAddress.Parse(address), port));
            sockets[socket.LocalEndPoint!] = socket;
        }

        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().ConfigureKestrel(k =>
        {
            (k.Limits.MaxRequestBodySize, k.Limits.MinRequestBodyDataRate, k.Limits.MinResponseDataRate) = (null, null, null);
            foreach (IPEndPoint address in sockets.Keys.Cast<IPEndPoint>())
            {
                k.Listen(address, l => l.Protocols = address.Port == GrpcPort ? HttpProtocols.Http2 : HttpProtocols.Http1);
            }
        });
        builder.Services.Configure<SocketTransportOptions>(o => (o.Backlog, o.CreateBoundListenSocket) = (4096, at => sockets[at]));
        WebApplication application = builder.Build();
        application.UseWebSockets();
        application.Run(ServeAsync);
        await application.StartAsync(cancellation);
        return application;
    }

    private static async Task ServeAsync(HttpContext context)
    {
        (HttpRequest request, HttpResponse response, CancellationToken gone) = (context.Request, context.Response, context.RequestAborted);
        long Number(string name) => long.TryParse(request.Query[name], out long number) ? number : 0;
        await Task.Delay(TimeSpan.FromMilliseconds(Number("delay")), gone);
        switch (request.Path.Value)
        {
            case "/page":
                response.ContentType = "text/html";
                await response.WriteAsync(Page(Number("photos"), Number("bytes")), gone);
                break;
            case "/file":
                long length = Number("bytes"), from = request.GetTypedHeaders().Range?.Ranges.Single().From ?? 0;
                if (from > 0)
                {
                    response.StatusCode = StatusCodes.Status206PartialContent;
                    response.GetTypedHeaders().ContentRange = new ContentRangeHeaderValue(from, length - 1, length);
                }

                response.ContentLength = length - from;
                await Pattern.WriteAsync(response.Body, from, length - from, gone);
                break;
            case "/upload":
                await Pattern.ExpectAsync(request.Body, 0, Number("bytes"), gone);
                break;
            case "/socket":
                await EchoAsync(await context.WebSockets.AcceptWebSocketAsync(), gone);
                break;
            case "/site.Echo/Stream":
                response.ContentType = "application/grpc";
                await request.BodyReader.CopyToAsync(response.BodyWriter, gone);
                response.AppendTrailer("grpc-status", "0");
                break;
        }
    }

    /// <summary>Returns a page that loads its photos at once, and then says how many were whole.</summary>
    private static string Page(long photos, long bytes) => $$"""
        <body><script>
        const load = i => fetch(`/file?bytes={{bytes}}&i=${i}`)
          .then(r => r.arrayBuffer()).then(b => b.byteLength == {{bytes}}, () => false);
        Promise.all([...Array({{photos}}).keys()].map(load)).then(all => document.body.textContent = all.filter(Boolean).length + ' whole');
        </script>
        """;

    private static async Task EchoAsync(WebSocket socket, CancellationToken gone)
    {
        byte[] buffer = new byte[4096];
        while (await socket.ReceiveAsync(buffer, gone) is { MessageType: not WebSocketMessageType.Close } piece)
        {
            await socket.SendAsync(buffer.AsMemory(0, piece.Count), piece.MessageType, piece.EndOfMessage, gone);
        }

        await socket.CloseAsync(WebSocketCloseStatus.NormalClosure, "", gone);
    }
}
