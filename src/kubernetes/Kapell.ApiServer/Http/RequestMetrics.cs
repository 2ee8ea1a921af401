using System.Diagnostics.Metrics;
using System.Globalization;
using Microsoft.AspNetCore.Http;
using Tag = System.Collections.Generic.KeyValuePair<string, object?>;

namespace Kapell.ApiServer.Http;

/// <summary>Counts and times requests with upstream's metric names, labels and buckets.</summary>
/// <remarks>Kubernetes: apiserver/pkg/endpoints/metrics/metrics.go</remarks>
internal sealed class RequestMetrics(ServerMeter meter)
{
    private const int CodeMax = 600;
    private static readonly string[] Codes = [.. Enumerable.Range(0, CodeMax).Select(static c => c.ToString(CultureInfo.InvariantCulture))];
    private static readonly double[] SliBuckets = [0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60];

    private readonly Counter<long> _total = meter.Counter("apiserver_request",
        "Requests by verb, group, version, resource, scope, subresource and HTTP code.");
    private readonly Counter<long> _terminations = meter.Counter("apiserver_request_terminations",
        "Requests that the server ended to protect itself: too many at a time (429), or too slow (504).");
    private readonly Histogram<double> _duration = meter.Histogram("apiserver_request_duration_seconds",
        "How long requests took; watches and other long-running ones are left out.", [0.005, 0.025, .. SliBuckets]);
    private readonly Histogram<double> _sliDuration = meter.Histogram("apiserver_request_sli_duration_seconds",
        "How long requests took without their waits for webhooks and in the queues of priority and fairness.", SliBuckets);
    private readonly UpDownCounter<long> _inflight = meter.UpDownCounter("apiserver_current_inflight_requests",
        "Requests being served or queued, without long-running ones.");
    private readonly UpDownCounter<long> _longRunning = meter.UpDownCounter("apiserver_longrunning_requests",
        "Open watches, logs, and connections to pods.");
    private readonly Histogram<double> _certificates = meter.Histogram("apiserver_client_certificate_expiration_seconds",
        "Remaining lifetime of the certificates with which requests came.",
        [0, 1800, 3600, 7200, 21600, 43200, 86400, 172800, 345600, 604800, 2592000, 7776000, 15552000, 31104000]);

    /// <summary>Starts measuring a request. The caller must pass the result to <see cref="Done"/>.</summary>
    /// <param name="served">
    /// True if the resource exists. Unknown resources get empty labels, so that clients cannot create new series.
    /// </param>
    public MeasuredRequest Begin(HttpContext context, RequestInfo info, bool served, bool longRunning, DateTimeOffset now)
    {
        if (context.Features.Get<CallerCertificate>() is { } shown)
        {
            _certificates.Record((shown.NotAfter - now).TotalSeconds);
        }

        string path = info.Path is "/healthz" or "/livez" or "/readyz" or "/metrics" or "/version" ? info.Path : "";
        MeasuredRequest request = new(info.IsReadOnly, longRunning,
        [
            new("verb", VerbOf(context.Request, info, longRunning)), new("group", served ? info.Group : ""),
            new("version", served ? info.Version : ""), new("resource", served ? info.Resource : ""),
            new("subresource", served ? info.Subresource : path), new("scope", ScopeOf(info)), new("component", "apiserver"),
            new("dry_run", !info.IsReadOnly && context.Request.Query["dryRun"] == "All" ? "All" : ""), default,
        ]);
        Count(request, 1);
        return request;
    }

    public void Done(MeasuredRequest request, int code, TimeSpan took)
    {
        Count(request, -1);
        if (!request.IsLongRunning)
        {
            _duration.Record(took.TotalSeconds, request.Labels.AsSpan(..^1));
            _sliDuration.Record((took - request.Waited).TotalSeconds, request.Labels.AsSpan(..^2));
        }

        request.Labels[^1] = new Tag("code", Codes[code is > 0 and < CodeMax ? code : 0]);
        _total.Add(1, request.Labels.AsSpan());
        if (request.IsTerminated)
        {
            _terminations.Add(1, [.. request.Labels.AsSpan(..^2), request.Labels[^1]]);
        }
    }

    private static string VerbOf(HttpRequest request, RequestInfo info, bool longRunning) => info.Verb switch
    {
        "watch" => "WATCH",
        _ when longRunning => "CONNECT",
        "list" => "LIST",
        "get" or "head" => "GET",
        "create" or "post" => "POST",
        "update" or "put" => "PUT",
        "patch" => request.ContentType?.StartsWith("application/apply-patch", StringComparison.Ordinal) == true ? "APPLY" : "PATCH",
        "delete" or "deletecollection" => "DELETE",
        _ => "other",
    };

    private static string ScopeOf(RequestInfo info) => !info.IsResourceRequest ? ""
        : info.Name.Length > 0 || info.Verb == "create" ? "resource" : info.Namespace.Length > 0 ? "namespace" : "cluster";

    private void Count(MeasuredRequest request, int change)
    {
        if (request.IsLongRunning)
        {
            _longRunning.Add(change, request.Labels.AsSpan(..^2));
        }
        else
        {
            _inflight.Add(change, new Tag("request_kind", request.IsReadOnly ? "readOnly" : "mutating"));
        }
    }
}

/// <summary>The state of one request while <see cref="RequestMetrics"/> measures it.</summary>
/// <param name="Labels">The label values. The last two are <c>dry_run</c> and <c>code</c>, which not every metric has.</param>
internal sealed record MeasuredRequest(bool IsReadOnly, bool IsLongRunning, Tag[] Labels)
{
    private static readonly AsyncLocal<MeasuredRequest?> Writing = new();

    /// <summary>The write request of the current async flow, so that admission can report its time in webhooks.</summary>
    public static MeasuredRequest? CurrentWrite
    {
        get => Writing.Value;
        set => Writing.Value = value;
    }

    /// <summary>Time in queues and webhooks, which the server's SLI leaves out.</summary>
    public TimeSpan Waited { get; set; }

    public bool IsTerminated { get; set; }
}
