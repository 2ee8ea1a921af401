using System.Diagnostics.Metrics;
using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Storage;

/// <summary>Records the metric etcd_request_duration_seconds, by operation and resource.</summary>
internal sealed class StorageMetrics(ServerMeter meter, TimeProvider time)
{
    private readonly Histogram<double> _latency = meter.Histogram(
        "etcd_request_duration_seconds", "Time the store took to answer, by operation and resource.",
        [0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60]);

    public long Start() => time.GetTimestamp();

    public void Done(long began, string operation, GroupResource resource) =>
        _latency.Record(
            time.GetElapsedTime(began).TotalSeconds,
            new KeyValuePair<string, object?>("operation", operation), new KeyValuePair<string, object?>("group", resource.Group),
            new KeyValuePair<string, object?>("resource", resource.Resource));
}
