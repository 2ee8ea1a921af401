using System.Buffers.Binary;
using Google.Protobuf;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging;

namespace Kapell.Kube.Tests.Server;

/// <summary>A server of unary gRPC calls on a Unix socket, for mock plugins.</summary>
internal static class TestPlugin
{
    /// <param name="answer">Gets the method's path and the request message.</param>
    public static WebApplication Create(string socket, Func<string, byte[], IMessage> answer)
    {
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.ConfigureKestrel(k => k.ListenUnixSocket(socket, static l => l.Protocols = HttpProtocols.Http2));
        WebApplication app = builder.Build();
        app.Run(async context =>
        {
            // Each message has a five-byte prefix: the compression flag and the length.
            using MemoryStream body = new();
            await context.Request.Body.CopyToAsync(body);
            context.Response.ContentType = "application/grpc";
            byte[] message = answer(context.Request.Path, body.ToArray()[5..]).ToByteArray();
            byte[] head = new byte[5];
            BinaryPrimitives.WriteInt32BigEndian(head.AsSpan(1), message.Length);
            await context.Response.Body.WriteAsync(head);
            await context.Response.Body.WriteAsync(message);
            context.Features.Get<IHttpResponseTrailersFeature>()!.Trailers["grpc-status"] = "0";
        });
        return app;
    }
}
