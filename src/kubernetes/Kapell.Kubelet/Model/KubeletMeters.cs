using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Text.Json;
using Tag = System.Collections.Generic.KeyValuePair<string, object?>;

namespace Kapell.Kubelet.Model;

/// <summary>
/// The counters and histograms of one kubelet, with upstream's names and buckets. The instance is the meter's scope, so several kubelets in
/// one process each export their own values.
/// </summary>
/// <remarks>Kubernetes: pkg/kubelet/metrics/metrics.go</remarks>
internal sealed class KubeletMeters : IDisposable
{
    private static readonly double[] Usual = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];
    private static readonly ConcurrentDictionary<string, string> OperationNames = new(StringComparer.Ordinal);

    private readonly Meter _meter;
    private readonly Counter<long> _calls, _errors;
    private readonly Histogram<double> _callTimes, _starts, _steps, _cgroups, _relists, _relistPauses, _storage;

    public KubeletMeters()
    {
        _meter = new Meter(new MeterOptions("Kapell.Kubelet") { Scope = this });
        _calls = _meter.CreateCounter<long>("kubelet_runtime_operations", null, "Calls to the container runtime.");
        _errors = _meter.CreateCounter<long>("kubelet_runtime_operations_errors", null, "Calls to the container runtime that failed.");
        _callTimes = Times("kubelet_runtime_operations_duration_seconds", "Time of a call to the container runtime.",
            [.. Enumerable.Range(0, 14).Select(static i => 0.005 * Math.Pow(2.5, i))]);
        _starts = Times("kubelet_pod_start_duration_seconds", "Time from first seeing a pod until it runs.",
            [0.5, 1, 2, 3, 4, 5, 6, 8, 10, 20, 30, 45, 60, 120, 180, 240, 300, 360, 480, 600, 900, 1200, 1800, 2700, 3600]);
        _steps = Times("kubelet_pod_worker_duration_seconds", "Time of one sync of a pod.", Usual);
        _cgroups = Times("kubelet_cgroup_manager_duration_seconds", "Time to write or remove a pod's cgroup.", Usual);
        _relists = Times("kubelet_pleg_relist_duration_seconds", "Time to relist the runtime's pods.", Usual);
        _relistPauses = Times("kubelet_pleg_relist_interval_seconds", "Time between two relists.", Usual);
        _storage = Times("storage_operation_duration_seconds", "Time to set up a volume.",
            [0.1, 0.25, 0.5, 1, 2.5, 5, 10, 15, 25, 50, 120, 300, 600]);
    }

    /// <summary>Evictions by signal. Upstream's name lacks <c>_total</c>, which the registry would add to a counter.</summary>
    public ConcurrentDictionary<string, long> Evictions { get; } = new(StringComparer.Ordinal);

    /// <param name="method">The CRI method, such as <c>RunPodSandbox</c>.</param>
    public void RuntimeCall(string method, TimeSpan took, bool failed)
    {
        Tag operation = Operation(OperationNames.GetOrAdd(method, static m => m == "UpdateContainerResources" ? "update_container"
            : JsonNamingPolicy.SnakeCaseLower.ConvertName(m.Replace("PodSandbox", "Podsandbox", StringComparison.Ordinal))));
        _calls.Add(1, operation);
        _errors.Add(failed ? 1 : 0, operation);
        _callTimes.Record(took.TotalSeconds, operation);
    }

    public void PodStarted(TimeSpan took) => _starts.Record(took.TotalSeconds);

    /// <param name="kind"><c>create</c>, <c>sync</c> or <c>kill</c>.</param>
    public void PodStep(string kind, TimeSpan took) => _steps.Record(took.TotalSeconds, Operation(kind));

    /// <param name="kind"><c>create</c> or <c>destroy</c>.</param>
    public void Cgroup(string kind, TimeSpan took) => _cgroups.Record(took.TotalSeconds, Operation(kind));

    /// <param name="sinceLast">The time since the previous relist; null for the first one.</param>
    public void Relisted(TimeSpan took, TimeSpan? sinceLast)
    {
        _relists.Record(took.TotalSeconds);
        if (sinceLast is { } pause)
        {
            _relistPauses.Record(pause.TotalSeconds);
        }
    }

    public void VolumeSetUp(JsonElement volume, TimeSpan took, bool failed) => _storage.Record(
        took.TotalSeconds, new("migrated", "false"), new("operation_name", "volume_mount"),
        new("status", failed ? "fail-unknown" : "success"),
        new("volume_plugin", PluginOf(volume)));

    /// <summary>Upstream's volume plugin name for a pod's volume; all PersistentVolumeClaims share one name.</summary>
    public static string PluginOf(JsonElement volume) => "kubernetes.io/" + JsonNamingPolicy.KebabCaseLower.ConvertName(
        volume.EnumerateObject().Select(static p => p.Name).FirstOrDefault(static n => n != "name", "emptyDir")
            .Replace("configMap", "configmap", StringComparison.Ordinal));

    public void Dispose() => _meter.Dispose();

    private static Tag Operation(string name) => new("operation_type", name);

    private Histogram<double> Times(string name, string help, double[] bounds) =>
        _meter.CreateHistogram(name, null, help, null, new InstrumentAdvice<double> { HistogramBucketBoundaries = bounds });
}
