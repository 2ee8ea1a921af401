using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging;

namespace Kapell.Component.Ports;

/// <summary>A small plain-HTTP server for a component's health checks and metrics.</summary>
public sealed class StatusServer : IAsyncDisposable
{
    private readonly WebApplication _application;

    private StatusServer(WebApplication application) => _application = application;

    /// <summary>Serves only the paths of <paramref name="answer"/>.</summary>
    public static Task<StatusServer> StartAsync(IPEndPoint address, Func<string, (int Code, string Type, string Body)?> answer,
        CancellationToken cancellation) => StartAsync(address, answer, null, cancellation);

    /// <summary>Starts serving the paths of <paramref name="answer"/> and the diagnostic pages.</summary>
    /// <param name="answer">Returns status code, media type and body for a path; null if the path is not served.</param>
    /// <param name="pages">Diagnostic pages to serve in addition; null for none.</param>
    /// <exception cref="IOException">The port is in use.</exception>
    public static async Task<StatusServer> StartAsync(IPEndPoint address, Func<string, (int Code, string Type, string Body)?> answer,
        ComponentPages? pages, CancellationToken cancellation)
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Logging.ClearProviders();
        builder.WebHost.UseKestrelCore().ConfigureKestrel(k =>
        {
            k.AddServerHeader = false;
            k.Listen(address, l => l.Protocols = HttpProtocols.Http1);
        });
        WebApplication application = builder.Build();
        application.Run(async context =>
        {
            string path = context.Request.Path.Value ?? "/";
            (int code, string type, string body) = answer(path) ?? pages?.Answer(path, context.Request.Headers.Accept.ToString())
                ?? (404, "text/plain; charset=utf-8", "404 page not found\n");
            context.Response.StatusCode = code;
            context.Response.ContentType = type;
            await context.Response.WriteAsync(body, context.RequestAborted);
        });
        await application.StartAsync(cancellation);
        return new StatusServer(application);
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync() => await _application.DisposeAsync();
}
