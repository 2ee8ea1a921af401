using Kapell.Base;
using Microsoft.AspNetCore.Http;

namespace Kapell.Etcd.Rpc.Metrics;

/// <summary>Serves metrics in Prometheus' text format.</summary>
internal static class MetricsPage
{
    /// <summary>Writes all metrics before sending anything, so that a failure results in status 500.</summary>
    public static async Task ServeAsync(HttpContext context, Action<MetricsText> write)
    {
        Announce(context.Response);
        write(new MetricsText(context.Response.BodyWriter));
        await context.Response.BodyWriter.FlushAsync(context.RequestAborted);
    }

    /// <summary>Sets the response headers of a metrics page.</summary>
    public static void Announce(HttpResponse response)
    {
        response.ContentType = MetricsText.ContentType;
        response.Headers.XContentTypeOptions = "nosniff";
    }
}
