using System.Diagnostics.Metrics;
using Kapell.ApiServer.Http;
using Tag = System.Collections.Generic.KeyValuePair<string, object?>;

namespace Kapell.ApiServer.Aggregation;

/// <summary>Metrics on the availability of APIServices.</summary>
/// <remarks>Kubernetes: kube-aggregator controllers/status/metrics</remarks>
internal sealed class AvailabilityMetrics
{
    private readonly Counter<long> _failures;
    private volatile Dictionary<string, bool> _available = [];

    public AvailabilityMetrics(ServerMeter meter)
    {
        _failures = meter.Counter("aggregator_unavailable_apiservice", "How often an APIService became unavailable, by name and reason.");
        meter.Gauge("aggregator_unavailable_apiservice", "1 while an APIService does not answer, otherwise 0.",
            () => _available.Select(static a => new Measurement<long>(a.Value ? 0 : 1, new Tag("name", a.Key))));
    }

    /// <param name="available">The availability of every APIService by name. The caller must not modify the dictionary afterwards.</param>
    public void Checked(Dictionary<string, bool> available, string reason)
    {
        foreach ((string name, _) in available.Where(a => !a.Value && _available.GetValueOrDefault(a.Key, true)))
        {
            _failures.Add(1, new Tag("name", name), new Tag("reason", reason));
        }

        _available = available;
    }
}
