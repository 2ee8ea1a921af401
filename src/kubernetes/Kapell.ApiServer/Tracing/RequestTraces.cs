using System.Diagnostics;
using Kapell.ApiServer.Http;
using Kapell.Tracing;
using Microsoft.AspNetCore.Http;
using OpenTelemetry.Resources;
using OpenTelemetry.Trace;

namespace Kapell.ApiServer.Tracing;

/// <summary>Creates a span for each authenticated request, with upstream's names and attributes.</summary>
/// <remarks>Kubernetes: apiserver/pkg/endpoints/filters/traces.go</remarks>
internal sealed class RequestTraces : IDisposable
{
    private readonly SpanPipeline _spans;

    /// <param name="instance">The service instance ID, which distinguishes this API server's spans from those of the others.</param>
    public RequestTraces(TracingSettings settings, string instance)
        : this(settings.SamplingPerMillion, instance, SpanPipeline.ExportTo(settings.Collector))
    {
    }

    /// <param name="export">Adds the exporter.</param>
    internal RequestTraces(long samplingPerMillion, string instance, Func<TracerProviderBuilder, TracerProviderBuilder> export) =>
        _spans = new SpanPipeline(
            "Kapell.ApiServer", ResourceBuilder.CreateEmpty().AddService("apiserver", serviceInstanceId: instance), samplingPerMillion,
            export);

    /// <summary>Starts the request's span, and makes it the current one of the calling task.</summary>
    /// <param name="arrived">The request's arrival, before authentication.</param>
    public void Begin(HttpContext context, RequestInfo info, UserInfo user, DateTimeOffset arrived)
    {
        HttpRequest request = context.Request;
        bool hasParent = ActivityContext.TryParse(
            request.Headers.TraceParent.ToString(), request.Headers.TraceState.ToString(), isRemote: true, out ActivityContext parent);

        // Only privileged clients may continue their trace; any other could force sampling of all its requests, so its span is linked.
        bool continues = hasParent && (user.Groups.Contains("system:masters") || user.Groups.Contains("system:monitoring"));
        Activity.Current = null; // Kestrel's own activity has adopted the header already
        Activity? span = _spans.Source.StartActivity(
            ActivityKind.Server, continues ? parent : default, null, hasParent && !continues ? [new ActivityLink(parent)] : null, arrived,
            $"{request.Method} {RouteOf(info)}");
        if (span is { Recorded: true })
        {
            span.SetTag("http.request.method", request.Method).SetTag("url.path", info.Path).SetTag("url.scheme", "https")
                .SetTag("client.address", ClientAddress.Of(context)).SetTag("user_agent.original", request.Headers.UserAgent.ToString())
                .SetTag("audit-id", context.Response.Headers["Audit-Id"].ToString());
        }

        context.Features.Set(span);
    }

    /// <summary>Ends the request's span, if it has one.</summary>
    public static void End(HttpContext context, DateTimeOffset now)
    {
        if (context.Features.Get<Activity>() is not { } span)
        {
            return;
        }

        span.SetTag("http.response.status_code", context.Response.StatusCode);
        span.SetStatus(context.Response.StatusCode >= 500 ? ActivityStatusCode.Error : ActivityStatusCode.Unset);
        span.SetEndTime(now.UtcDateTime).Stop();
    }

    /// <summary>Starts the span of a call that a sampled request makes; null for calls of other requests and of background tasks.</summary>
    public Activity? BeginCall(string name) =>
        Activity.Current is { Recorded: true } current && current.Source == _spans.Source
            ? _spans.Source.StartActivity(name, ActivityKind.Client) : null;

    public void Dispose() => _spans.Dispose();

    /// <summary>The route template of a request, which keeps the cardinality of span names low.</summary>
    private static string RouteOf(RequestInfo info) => !info.IsResourceRequest ? info.Path
        : (info.Group.Length == 0 ? "/api/" : $"/apis/{info.Group}/") + info.Version
            + (info.Namespace.Length > 0 && info.Resource != "namespaces" ? "/namespaces/{:namespace}/" : "/") + info.Resource
            + (info.NameInPath ? "/{:name}" : "") + (info.Subresource.Length > 0 ? "/" + info.Subresource : "");
}
