using System.Globalization;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Jobs;

/// <summary>The progress of a Job, counted from its status and its pods.</summary>
internal sealed record JobCount
{
    public List<KubeObject> Active { get; } = [];

    /// <summary>The pods that still have the tracking finalizer.</summary>
    public List<KubeObject> Tracked { get; } = [];

    /// <summary>The succeeded pods that have not been counted yet.</summary>
    public List<KubeObject> NewSucceeded { get; } = [];

    /// <summary>The failed pods that have not been counted yet.</summary>
    public List<KubeObject> NewFailed { get; } = [];

    /// <summary>The failed pods that the pod failure policy ignores. Only their finalizer is removed.</summary>
    public List<KubeObject> Ignored { get; } = [];

    /// <summary>
    /// With backoffLimitPerIndex: the last failed pod of each index that will be retried. It keeps its finalizer until its replacement
    /// exists, because it carries the index's failure count.
    /// </summary>
    public Dictionary<int, KubeObject> Held { get; } = [];

    public IndexSet CompletedIndexes { get; init; } = new();

    /// <summary>The indexes that have failed permanently; null without backoffLimitPerIndex.</summary>
    public IndexSet? FailedIndexes { get; init; }

    public long Succeeded { get; set; }

    public long Failed { get; set; }

    /// <summary>The number of pods that are being deleted and have not finished yet.</summary>
    public long Terminating { get; set; }

    /// <summary>
    /// Counts each pod exactly once. Pods in status.succeeded and status.failed have no finalizer any more, pods in uncountedTerminatedPods
    /// are added here, and any other finished pod with the finalizer is new.
    /// </summary>
    /// <param name="job">The Job, including its status.</param>
    /// <param name="pods">All pods of the Job.</param>
    /// <param name="freed">The UIDs of pods whose finalizer was removed, even if <paramref name="pods"/> still shows it.</param>
    public static JobCount Of(KubeObject job, IReadOnlyList<KubeObject> pods, IReadOnlySet<string>? freed = null)
    {
        System.Text.Json.JsonElement uncounted = job.Status.Get("uncountedTerminatedPods");
        HashSet<string> oldSucceeded = [.. uncounted.Items("succeeded").Select(u => u.GetString() ?? "")];
        HashSet<string> oldFailed = [.. uncounted.Items("failed").Select(u => u.GetString() ?? "")];
        long completions = job.Completions() ?? 0;
        JobCount count = new()
        {
            CompletedIndexes = job.IsIndexed() ? IndexSet.Parse(job.Status.Text("completedIndexes"), completions) : new IndexSet(),
            FailedIndexes = job.HasBackoffPerIndex() ? IndexSet.Parse(job.Status.Text("failedIndexes"), completions) : null,
        };
        foreach (KubeObject pod in pods)
        {
            count.Add(job, pod, isOld: oldSucceeded.Contains(pod.Uid) || oldFailed.Contains(pod.Uid),
                isFree: !pod.HasTracking() || freed?.Contains(pod.Uid) == true);
        }

        count.Succeeded = job.IsIndexed()
            ? count.CompletedIndexes.Count
            : job.Status.Long("succeeded") + oldSucceeded.Count + count.NewSucceeded.Count;
        count.Failed = job.Status.Long("failed") + oldFailed.Count + count.NewFailed.Count;
        if (job.HasBackoffPerIndex())
        {
            count.Hold();
        }

        return count;
    }

    private void Add(KubeObject job, KubeObject pod, bool isOld, bool isFree)
    {
        if (!isFree)
        {
            Tracked.Add(pod);
        }

        if (pod.IsActive())
        {
            Active.Add(pod);
            return;
        }

        Terminating += pod.IsDeleting && !pod.IsFinished() ? 1 : 0;
        if (isFree || !pod.IsInRange(job))
        {
            return;
        }

        if (pod.Phase() == "Succeeded")
        {
            if (job.IsIndexed())
            {
                CompletedIndexes.Add(pod.CompletionIndex());
            }

            if (!isOld)
            {
                NewSucceeded.Add(pod);
            }
        }
        else if (pod.HasFailed(job))
        {
            FailureVerdict verdict = FailureVerdict.Of(job, pod);
            if (!isOld)
            {
                (verdict.Action == FailureAction.Ignore ? Ignored : NewFailed).Add(pod);
            }

            if (FailedIndexes is not null && (verdict.Action == FailureAction.FailIndex
                || (verdict.Action != FailureAction.Ignore && pod.IndexFailures() + 1 > job.Spec.Long("backoffLimitPerIndex"))))
            {
                FailedIndexes.Add(pod.CompletionIndex());
            }
        }
    }

    private void Hold()
    {
        HashSet<int> running = [.. Active.Select(p => p.CompletionIndex())];
        foreach (KubeObject pod in NewFailed.Concat(Ignored).OrderBy(p => p.AllIndexFailures()).ThenBy(p => p.FinishedAt()))
        {
            int index = pod.CompletionIndex();
            bool settled = CompletedIndexes.Contains(index) || FailedIndexes!.Contains(index); // not null with backoffLimitPerIndex
            if (!settled && !running.Contains(index))
            {
                Held[index] = pod;
            }
        }
    }
}

/// <summary>The annotations in which a pod carries the earlier failures of its index, for backoffLimitPerIndex.</summary>
internal static class IndexFailure
{
    public const string CountAnnotation = "batch.kubernetes.io/job-index-failure-count";
    public const string IgnoredAnnotation = "batch.kubernetes.io/job-index-ignored-failure-count";

    public static long IndexFailures(this KubeObject pod) => Number(pod, CountAnnotation);

    public static long IgnoredIndexFailures(this KubeObject pod) => Number(pod, IgnoredAnnotation);

    public static long AllIndexFailures(this KubeObject pod) => pod.IndexFailures() + pod.IgnoredIndexFailures();

    /// <summary>
    /// Returns the counts for the replacement of a failed pod: its own plus one, either as a failure or as an ignored one.
    /// </summary>
    public static (long Failures, long Ignored) After(KubeObject job, KubeObject? failed)
    {
        if (failed is null)
        {
            return (0, 0);
        }

        bool ignored = FailureVerdict.Of(job, failed).Action == FailureAction.Ignore;
        return (failed.IndexFailures() + (ignored ? 0 : 1), failed.IgnoredIndexFailures() + (ignored ? 1 : 0));
    }

    private static long Number(KubeObject pod, string annotation) =>
        pod.Annotations.TryGetValue(annotation, out string? text)
            && long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long n) ? n : 0;
}
