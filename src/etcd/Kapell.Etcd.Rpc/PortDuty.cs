using Microsoft.AspNetCore.Http;

namespace Kapell.Etcd.Rpc;

/// <summary>The protocols and paths that a listen address serves.</summary>
/// <remarks>etcd: server/embed/etcd.go serveClients, serveMetrics</remarks>
internal enum PortDuty
{
    /// <summary>gRPC, and JSON, health and metrics over HTTP.</summary>
    All,

    /// <summary>gRPC only, because HTTP has its own addresses (--listen-client-http-urls).</summary>
    Calls,

    /// <summary>HTTP without gRPC.</summary>
    Web,

    /// <summary>Metrics and health only (--listen-metrics-urls), for networks that must not reach the store.</summary>
    Metrics,
}

/// <summary>A connection feature that records the port's duty, and the middleware that answers 404 for paths outside it.</summary>
internal sealed record PortGuard(PortDuty Duty)
{
    private static readonly string[] WatchedPaths = ["/metrics", "/health", "/livez", "/readyz"];

    public static Task ServeAsync(HttpContext context, RequestDelegate next)
    {
        PortDuty duty = context.Features.Get<PortGuard>()?.Duty ?? PortDuty.All;
        bool allowed = duty switch
        {
            PortDuty.Calls => false,
            PortDuty.Metrics => Array.Exists(WatchedPaths, path => context.Request.Path.StartsWithSegments(path, StringComparison.Ordinal)),
            _ => true,
        };
        if (allowed)
        {
            return next(context);
        }

        context.Response.StatusCode = StatusCodes.Status404NotFound;
        return Task.CompletedTask;
    }
}
