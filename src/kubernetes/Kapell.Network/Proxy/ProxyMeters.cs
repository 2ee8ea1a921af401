using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using Kapell.Core.Services;
using Kapell.Machinery;

namespace Kapell.Network.Proxy;

/// <summary>The proxy's metrics, with the names and buckets of kube-proxy.</summary>
/// <param name="started">The proxy's start time. Earlier changes are excluded from the network programming latency.</param>
internal sealed class ProxyMeters(DateTimeOffset started)
{
    /// <summary>Limits the trigger times that accumulate while the kernel refuses rules. Changes beyond it are not measured.</summary>
    private const int TriggersMax = 10_000;
    private static readonly Meter Meter = new("Kapell.Network");
    private static readonly Histogram<double> Writes = Meter.CreateHistogram<double>("kubeproxy_sync_proxy_rules_duration_seconds", null,
        "Time to write one transaction of rules into the kernel.");
    private static readonly Gauge<double> Last = Meter.CreateGauge<double>("kubeproxy_sync_proxy_rules_last_timestamp_seconds", null,
        "Time of the last successful write of rules.");
    private static readonly Histogram<double> Programming = Meter.CreateHistogram("kubeproxy_network_programming_duration_seconds", null,
        "Time from a change of a pod's readiness until this node's rules follow it.", null, new InstrumentAdvice<double>
        {
            HistogramBucketBoundaries = [0.25, 0.5, .. Steps(1, 1, 59), .. Steps(60, 5, 12), .. Steps(120, 30, 7)],
        });

    private readonly ConcurrentQueue<DateTimeOffset> _triggers = new();

    /// <summary>The number of EndpointSlice changes whose programming latency is not yet recorded.</summary>
    public int Triggers => _triggers.Count;

    public static void Written(TimeSpan took, DateTimeOffset now)
    {
        Writes.Record(took.TotalSeconds);
        Last.Record(now.ToUnixTimeMilliseconds() / 1000.0);
    }

    /// <param name="old">The previous state of the EndpointSlice, or null if it is new.</param>
    public void SliceChanged(KubeObject? old, KubeObject slice)
    {
        string text = TriggerOf(slice);
        if (Programming.Enabled && (old is null || TriggerOf(old) != text) && KubeTime.TryParse(text, out DateTimeOffset time)
            && time >= started && _triggers.Count < TriggersMax)
        {
            _triggers.Enqueue(time);
        }
    }

    /// <summary>Records the programming latency of the oldest <paramref name="count"/> changes, which are now in the kernel.</summary>
    public void Programmed(int count, DateTimeOffset now)
    {
        for (int i = 0; i < count && _triggers.TryDequeue(out DateTimeOffset time); i++)
        {
            Programming.Record(Math.Max(0, (now - time).TotalSeconds));
        }
    }

    private static string TriggerOf(KubeObject slice) => slice.Metadata.Get("annotations").Text(EndpointAnnotations.TriggerTime);

    private static IEnumerable<double> Steps(double first, double step, int count) =>
        Enumerable.Range(0, count).Select(i => first + (i * step));
}
