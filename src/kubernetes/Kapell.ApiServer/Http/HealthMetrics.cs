using System.Collections.Concurrent;
using Kapell.Base;

namespace Kapell.ApiServer.Http;

/// <summary>The results of the health checks, for <c>/metrics/slis</c>.</summary>
/// <remarks>Kubernetes: component-base/metrics/prometheus/slis</remarks>
internal sealed class HealthMetrics
{
    private readonly ConcurrentDictionary<string, long> _last = new(StringComparer.Ordinal), _counts = new(StringComparer.Ordinal);

    /// <param name="endpoint">healthz, livez or readyz.</param>
    public void Record(string endpoint, string check, bool passed)
    {
        _last[MetricsText.Labels(("name", check), ("type", endpoint))] = passed ? 1 : 0;
        _counts.AddOrUpdate(MetricsText.Labels(("name", check), ("status", passed ? "success" : "error"), ("type", endpoint)), 1,
            static (_, count) => count + 1);
    }

    public string Write() => MetricsText.Of(text =>
    {
        text.Gauges("kubernetes_healthcheck", "1 if the check passed when it last ran, else 0.", Sorted(_last));
        text.Counters("kubernetes_healthchecks_total", "The results of all runs of the check.", Sorted(_counts));
    });

    private static IEnumerable<(string, long)> Sorted(ConcurrentDictionary<string, long> samples) =>
        samples.ToArray().OrderBy(static s => s.Key, StringComparer.Ordinal).Select(static s => (s.Key, s.Value));
}
