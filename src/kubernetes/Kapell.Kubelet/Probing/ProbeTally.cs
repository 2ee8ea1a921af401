using System.Collections.Concurrent;
using Kapell.Base;
using Kapell.Kubelet.Model;

namespace Kapell.Kubelet.Probing;

/// <summary>The results and times of one probe of a running container, for <c>/metrics/probes</c>.</summary>
internal sealed class ProbeTally(Pod pod, string container, ProbeKind kind)
{
    private readonly ConcurrentDictionary<string, long> _results = new(StringComparer.Ordinal);
    private readonly Histogram _times = new(0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10);
    private readonly string _uid = pod.Uid;

    private readonly string _labels =
        MetricsText.Labels(("container", container), ("namespace", pod.Namespace), ("pod", pod.Name), ("probe_type", kind.ToString()));

    public static void Write(MetricsText text, IEnumerable<ProbeTally> tallies)
    {
        // A restarted container can briefly have two tallies with the same labels: export only one.
        ProbeTally[] all = [.. tallies.DistinctBy(static t => t._labels).OrderBy(static t => t._labels, StringComparer.Ordinal)];
        text.Histograms("prober_probe_duration_seconds", "Time of a probe that did not fail.",
            all.Select(static t => (t._labels, t._times)));
        text.Counters("prober_probe_total", "Probes by result.",
            all.SelectMany(static t => t._results.OrderBy(static r => r.Key, StringComparer.Ordinal)
            .Select(r => ($"{t._labels},{MetricsText.Labels(("pod_uid", t._uid), ("result", r.Key))}", r.Value))));
    }

    /// <param name="success">Null if the probe could not be run.</param>
    public void Add(bool? success, TimeSpan took)
    {
        _results.AddOrUpdate(success switch { true => "successful", false => "failed", null => "unknown" }, 1, static (_, n) => n + 1);
        if (success != false)
        {
            _times.Observe(took.TotalSeconds);
        }
    }
}
