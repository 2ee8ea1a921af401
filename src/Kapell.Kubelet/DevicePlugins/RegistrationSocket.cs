using System.Buffers.Binary;
using Google.Protobuf;
using Grpc.Core;
using Kapell.Kubelet.DevicePlugins.V1Beta1;
using Kapell.Kubelet.Plugins;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;

namespace Kapell.Kubelet.DevicePlugins;

/// <summary>Serves <c>kubelet.sock</c>, whose only gRPC method registers a device plugin.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal sealed class RegistrationSocket(DevicePluginSet plugins, Action<string, Exception> failed) : IAsyncDisposable
{
    private const int HeadBytes = 5; // gRPC message prefix: compression flag and length
    private const int RequestBytesMax = 64 * 1024;
    private WebApplication? _app;

    /// <exception cref="IOException">The socket cannot be created.</exception>
    /// <exception cref="ArgumentException">The socket's path is too long.</exception>
    public async Task StartAsync(CancellationToken cancellation)
    {
        // Deleting the plugins' sockets makes them register again: each plugin watches its own.
        Directory.CreateDirectory(plugins.Folder);
        foreach (string socket in Directory.GetFiles(plugins.Folder).Where(static f => Native.IsSocket(f)))
        {
            File.Delete(socket);
        }

        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().ConfigureKestrel(kestrel =>
        {
            kestrel.Limits.MaxRequestBodySize = RequestBytesMax;
            kestrel.AllowAlternateSchemes = true;
            kestrel.ListenUnixSocket(Path.Combine(plugins.Folder, "kubelet.sock"), static l => l.Protocols = HttpProtocols.Http2);
        });
        _app = builder.Build();
        _app.Run(AnswerAsync);
        await _app.StartAsync(cancellation);
    }

    public ValueTask DisposeAsync() => _app?.DisposeAsync() ?? ValueTask.CompletedTask;

    private async Task AnswerAsync(HttpContext context)
    {
        using MemoryStream body = new();
        await context.Request.Body.CopyToAsync(body, context.RequestAborted);
        context.Response.ContentType = "application/grpc";
        StatusCode code = StatusCode.OK;
        try
        {
            byte[] bytes = body.ToArray();
            if (context.Request.Path != "/v1beta1.Registration/Register" || bytes.Length < HeadBytes || bytes[0] != 0
                || BinaryPrimitives.ReadInt32BigEndian(bytes.AsSpan(1)) != bytes.Length - HeadBytes)
            {
                throw new PluginRefusedException("this socket serves only v1beta1.Registration/Register, uncompressed");
            }

            RegisterRequest request = RegisterRequest.Parser.ParseFrom(bytes.AsSpan(HeadBytes));
            await plugins.AddAsync(request.ResourceName, [request.Version],
                Path.Combine(plugins.Folder, Path.GetFileName(request.Endpoint)),
                context.RequestAborted);
            await context.Response.Body.WriteAsync(new byte[HeadBytes], context.RequestAborted);
        }
        catch (Exception e) when (e is PluginRefusedException or RpcException or InvalidProtocolBufferException or IOException)
        {
            failed("registering a device plugin", e);
            code = StatusCode.Unknown;
            context.Response.AppendTrailer("grpc-message", Uri.EscapeDataString(e.Message));
        }

        context.Response.AppendTrailer("grpc-status", code.ToString("D"));
    }
}
