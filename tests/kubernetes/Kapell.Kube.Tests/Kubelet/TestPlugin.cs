using System.Buffers.Binary;
using Google.Protobuf;
using Kapell.Kubelet.Plugins.Registration;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>A kubelet plugin on a real socket, with a handler for each gRPC method.</summary>
internal sealed class TestPlugin : IAsyncDisposable
{
    private readonly WebApplication _app;
    private readonly Dictionary<string, Func<byte[], IMessage>> _methods;
    private readonly Func<string, string> _fault;

    /// <summary>Creates the plugin.</summary>
    /// <param name="socket">The path of the socket to listen on.</param>
    /// <param name="info">The plugin's registration info.</param>
    /// <param name="methods">The handlers, by gRPC path.</param>
    /// <param name="fault">Maps a gRPC path to the error message of the call, or to an empty string for success.</param>
    public TestPlugin(string socket, PluginInfo info, Dictionary<string, Func<byte[], IMessage>> methods, Func<string, string> fault)
    {
        (_methods, _fault) = (methods, fault);
        methods["/pluginregistration.Registration/GetInfo"] = _ => info;
        methods["/pluginregistration.Registration/NotifyRegistrationStatus"] = static _ => new RegistrationStatusResponse();
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.ConfigureKestrel(k => k.ListenUnixSocket(socket, static l => l.Protocols = HttpProtocols.Http2));
        _app = builder.Build();
        _app.Run(AnswerAsync);
    }

    public Task StartAsync() => _app.StartAsync();

    public ValueTask DisposeAsync() => _app.DisposeAsync();

    /// <summary>Serves a unary gRPC call. Each message has a five-byte prefix: the compression flag and the length.</summary>
    private async Task AnswerAsync(HttpContext context)
    {
        using MemoryStream body = new();
        await context.Request.Body.CopyToAsync(body);
        context.Response.ContentType = "application/grpc";
        IHttpResponseTrailersFeature trailers = context.Features.Get<IHttpResponseTrailersFeature>()!;
        string path = context.Request.Path;
        if (_fault(path) is { Length: > 0 } fault)
        {
            trailers.Trailers["grpc-status"] = "13";
            trailers.Trailers["grpc-message"] = fault;
            return;
        }

        byte[] answer = _methods[path](body.ToArray()[5..]).ToByteArray();
        byte[] head = new byte[5];
        BinaryPrimitives.WriteInt32BigEndian(head.AsSpan(1), answer.Length);
        await context.Response.Body.WriteAsync(head);
        await context.Response.Body.WriteAsync(answer);
        trailers.Trailers["grpc-status"] = "0";
    }
}
