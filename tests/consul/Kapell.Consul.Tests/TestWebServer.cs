using System.Net;
using System.Security.Cryptography.X509Certificates;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;

namespace Kapell.Consul.Tests;

/// <summary>Kestrel on loopback: HTTP/2 in plain text, or HTTP/1.1 and HTTP/2 with a certificate.</summary>
internal sealed class TestWebServer(WebApplication application) : IAsyncDisposable
{
    public int Port { get; } = new Uri(application.Urls.Single()).Port;

    public static async Task<TestWebServer> StartAsync(X509Certificate2? certificate, RequestDelegate answer)
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().UseKestrelHttpsConfiguration().ConfigureKestrel(k => k.Listen(IPAddress.Loopback, 0, port =>
        {
            port.Protocols = certificate is null ? HttpProtocols.Http2 : HttpProtocols.Http1AndHttp2;
            if (certificate is not null)
            {
                port.UseHttps(certificate);
            }
        }));
        WebApplication application = builder.Build();
        application.Run(answer);
        await application.StartAsync();
        return new TestWebServer(application);
    }

    /// <summary>Answers gRPC's health check. The service "down" is not serving, and "slow" never answers.</summary>
    public static async Task GrpcHealthAsync(HttpContext context)
    {
        using StreamReader reader = new(context.Request.Body);
        string request = await reader.ReadToEndAsync();
        if (request.EndsWith("slow", StringComparison.Ordinal))
        {
            await new TaskCompletionSource().Task.WaitAsync(context.RequestAborted);
        }

        context.Response.ContentType = "application/grpc";
        context.Response.AppendTrailer("grpc-status", "0");
        byte status = request.EndsWith("down", StringComparison.Ordinal) ? (byte)2 : (byte)1;
        await context.Response.Body.WriteAsync(new byte[] { 0, 0, 0, 0, 2, 8, status });
    }

    public ValueTask DisposeAsync() => application.DisposeAsync();
}
