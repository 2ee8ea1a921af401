using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging;

namespace Kapell.Component.Ports;

/// <summary>The small HTTP port on which a component says whether it works, and what it did.</summary>
public sealed class StatusServer : IAsyncDisposable
{
    private readonly WebApplication _application;

    private StatusServer(WebApplication application) => _application = application;

    /// <summary>Serves only the paths of <paramref name="answer"/>.</summary>
    public static Task<StatusServer> StartAsync(IPEndPoint address, Func<string, (int Code, string Type, string Body)?> answer,
        CancellationToken cancellation) => StartAsync(address, answer, null, cancellation);

    /// <param name="answer">For a path: code, media type and body; null for a path that is not served.</param>
    /// <param name="pages">Served beside the paths of <paramref name="answer"/>.</param>
    /// <exception cref="IOException">The port is taken.</exception>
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

    public async ValueTask DisposeAsync() => await _application.DisposeAsync();
}
