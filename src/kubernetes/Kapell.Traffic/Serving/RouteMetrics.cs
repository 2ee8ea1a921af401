using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using Kapell.Base;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.WebUtilities;

namespace Kapell.Traffic.Serving;

/// <summary>Counts requests by their Ingress or route. No label comes from a visitor, and a route's series end with it.</summary>
internal sealed class RouteMetrics
{
    private static readonly double[] Seconds = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 60];
    private readonly ConcurrentDictionary<(string Kind, ObjectKey Key), Series> _routes = [];

    /// <param name="route">Null for a request that no object's rule took.</param>
    public void Add(KubeObject? route, int status, TimeSpan duration)
    {
        Series series = _routes.GetOrAdd((route?.Kind ?? "", route?.Key ?? new ObjectKey("", "")), static _ => new Series());
        int code = ReasonPhrases.GetReasonPhrase(status).Length > 0 ? status : status / 100 * 100;
        Interlocked.Increment(ref series.Codes.GetOrAdd(code, static _ => new StrongBox<long>()).Value);
        if (status != StatusCodes.Status101SwitchingProtocols)
        {
            series.Durations.Observe(duration.TotalSeconds);
        }
    }

    public void KeepOnly(IEnumerable<KubeObject> routes)
    {
        foreach (var gone in _routes.Keys.Where(static r => r.Kind.Length > 0).Except(routes.Select(static r => (r.Kind, r.Key))))
        {
            _routes.TryRemove(gone, out _);
        }
    }

    public void WriteTo(MetricsText text)
    {
        (string Labels, Series Series)[] all = [.. _routes.Select(static r =>
            (MetricsText.Labels(("kind", r.Key.Kind), ("namespace", r.Key.Key.Namespace), ("name", r.Key.Key.Name)), r.Value))];
        text.Counters("kapell_ingress_requests_total", "Finished requests, by route and status.",
            all.SelectMany(static r => r.Series.Codes.Select(c => ($"{r.Labels},code=\"{c.Key}\"", c.Value.Value))));
        text.Histograms("kapell_ingress_request_duration_seconds", "The time from a request's head to the end of its response.",
            all.Select(static r => (r.Labels, r.Series.Durations)));
    }

    private sealed class Series
    {
        public ConcurrentDictionary<int, StrongBox<long>> Codes { get; } = new(concurrencyLevel: 1, capacity: 4);

        public Histogram Durations { get; } = new(Seconds);
    }
}
