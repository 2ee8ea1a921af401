using System.Diagnostics.Metrics;
using Tag = System.Collections.Generic.KeyValuePair<string, object?>;

namespace Kapell.Scheduler;

/// <summary>The scheduler's metrics, with the names, labels and buckets of kube-scheduler.</summary>
internal static class SchedulerMeters
{
    private const int AttemptsLabelMax = 15;
    private static readonly Meter Meter = new("Kapell.Scheduler");
    private static readonly Counter<long> Attempts = Meter.CreateCounter<long>("scheduler_schedule_attempts", null,
        "Attempts to schedule a pod, by result: scheduled, unschedulable (no node fits) or error.");
    private static readonly Histogram<double> AttemptDurations = Meter.CreateHistogram<double>(
        "scheduler_scheduling_attempt_duration_seconds", null, "Time of one attempt: the choice of a node and the binding.");
    private static readonly Histogram<double> AlgorithmDurations = Meter.CreateHistogram<double>(
        "scheduler_scheduling_algorithm_duration_seconds", null, "Time to filter and score the nodes for one pod.");
    private static readonly Histogram<double> PodDurations = Meter.CreateHistogram("scheduler_pod_scheduling_sli_duration_seconds", null,
        "Time from a pod's entry into the queue to its binding, over all attempts.", null,
        new InstrumentAdvice<double> { HistogramBucketBoundaries = [.. Enumerable.Range(0, 20).Select(static i => 0.01 * (1 << i))] });
    private static readonly Counter<long> Preemptions = Meter.CreateCounter<long>("scheduler_preemption_attempts", null,
        "Searches for pods of lower priority that could make room.");
    private static readonly Gauge<long> Pending = Meter.CreateGauge<long>("scheduler_pending_pods", null,
        "Pods without a node, by queue: active, backoff, unschedulable.");

    /// <param name="result"><c>scheduled</c>, <c>unschedulable</c> or <c>error</c>.</param>
    public static void Attempted(string profile, string result, TimeSpan took)
    {
        Attempts.Add(1, new Tag("profile", profile), new Tag("result", result));
        AttemptDurations.Record(took.TotalSeconds, new Tag("profile", profile), new Tag("result", result));
    }

    public static void AlgorithmRan(TimeSpan took) => AlgorithmDurations.Record(took.TotalSeconds);

    public static void Bound(int attempts, TimeSpan sinceQueued) =>
        PodDurations.Record(sinceQueued.TotalSeconds, new Tag("attempts", attempts < AttemptsLabelMax ? (object)attempts : "15+"));

    public static void PreemptionAttempted() => Preemptions.Add(1);

    public static void QueueIs((int Active, int Backoff, int Unschedulable) pods)
    {
        Pending.Record(pods.Active, new Tag("queue", "active"));
        Pending.Record(pods.Backoff, new Tag("queue", "backoff"));
        Pending.Record(pods.Unschedulable, new Tag("queue", "unschedulable"));
    }
}
