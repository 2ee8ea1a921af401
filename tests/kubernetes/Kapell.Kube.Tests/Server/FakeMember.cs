using System.Buffers.Binary;
using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging;

namespace Kapell.Kube.Tests.Server;

/// <summary>A fake etcd member on a loopback port, which is healthy or behaves as if partitioned from its peers.</summary>
internal sealed class FakeMember : IAsyncDisposable
{
    private readonly WebApplication _app;
    private readonly TaskCompletionSource _cutOff = new(TaskCreationOptions.RunContinuationsAsynchronously);

    private FakeMember(bool cutOff)
    {
        if (cutOff)
        {
            CutOff();
        }

        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.ConfigureKestrel(k => k.Listen(System.Net.IPAddress.Loopback, 0, l => l.Protocols = HttpProtocols.Http2));
        _app = builder.Build();
        _app.Run(ServeAsync);
    }

    public string Url => _app.Urls.Single();

    public int Calls { get; private set; }

    public static async Task<FakeMember> StartAsync(bool cutOff = false)
    {
        FakeMember member = new(cutOff);
        await member._app.StartAsync();
        return member;
    }

    public void CutOff() => _cutOff.TrySetResult();

    public ValueTask DisposeAsync() => _app.DisposeAsync();

    private static async Task SendAsync(HttpContext context, IMessage message)
    {
        byte[] frame = new byte[5 + message.CalculateSize()];
        BinaryPrimitives.WriteInt32BigEndian(frame.AsSpan(1), frame.Length - 5);
        message.WriteTo(frame.AsSpan(5));
        await context.Response.Body.WriteAsync(frame);
        await context.Response.Body.FlushAsync();
    }

    private static void End(HttpContext context, int code, string text)
    {
        context.Response.AppendTrailer("grpc-status", code.ToString(System.Globalization.CultureInfo.InvariantCulture));
        context.Response.AppendTrailer("grpc-message", text);
    }

    private async Task ServeAsync(HttpContext context)
    {
        Calls++;
        context.Response.ContentType = "application/grpc";
        await context.Response.StartAsync();
        if (context.Request.Path.Value!.EndsWith("/Watch", StringComparison.Ordinal))
        {
            await SendAsync(context, new WatchResponse { Created = true, Header = new ResponseHeader { Revision = 7 } });
            await SendAsync(context, new WatchResponse { Header = new ResponseHeader { Revision = 8 } });
            if (context.Request.Headers["hasleader"] == "true")
            {
                await _cutOff.Task.WaitAsync(context.RequestAborted);
                End(context, 14, "etcdserver: no leader");
            }
            else
            {
                await Task.Delay(Timeout.Infinite, context.RequestAborted);
            }
        }
        else if (_cutOff.Task.IsCompleted)
        {
            End(context, 14, "etcdserver: request timed out");
        }
        else if (context.Request.Path.Value.EndsWith("/Txn", StringComparison.Ordinal))
        {
            await SendAsync(context, new TxnResponse { Succeeded = true, Header = new ResponseHeader { Revision = 9 } });
            End(context, 0, "");
        }
        else
        {
            await SendAsync(context, new RangeResponse { Count = 3, Header = new ResponseHeader { Revision = 9 } });
            End(context, 0, "");
        }
    }
}
