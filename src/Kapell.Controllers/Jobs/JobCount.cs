using System.Globalization;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Jobs;

/// <summary>The progress of a Job, counted from its status and its pods.</summary>
internal sealed record JobCount
{
    public List<KubeObject> Active { get; } = [];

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

    public long Ready { get; set; }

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
            count.Add(job, pod, completions, isOld: oldSucceeded.Contains(pod.Uid) || oldFailed.Contains(pod.Uid),
                isFree: !pod.HasTracking() || freed?.Contains(pod.Uid) == true);
        }

        count.Succeeded = job.IsIndexed()
            ? count.CompletedIndexes.Count
            : job.Status.Long("succeeded") + oldSucceeded.Count + count.NewSucceeded.Count;
        count.Failed = job.Status.Long("failed") + oldFailed.Count + count.NewFailed.Count;
        count.Ready = count.Active.Count(p => p.IsReady());
        if (job.HasBackoffPerIndex())
        {
            count.Hold(pods);
        }

        return count;
    }

    private void Add(KubeObject job, KubeObject pod, long completions, bool isOld, bool isFree)
    {
        bool inRange = !job.IsIndexed() || (pod.CompletionIndex() >= 0 && pod.CompletionIndex() < completions);
        if (pod.IsActive())
        {
            Active.Add(pod);
            return;
        }

        Terminating += pod.IsDeleting && !pod.IsFinished() ? 1 : 0;
        if (isFree || !inRange)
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

    private void Hold(IReadOnlyList<KubeObject> pods)
    {
        foreach (KubeObject pod in NewFailed.Concat(Ignored))
        {
            int index = pod.CompletionIndex();
            bool settled = CompletedIndexes.Contains(index) || FailedIndexes!.Contains(index); // not null with backoffLimitPerIndex
            bool followed = pods.Any(p => p.CompletionIndex() == index && p.AllIndexFailures() > pod.AllIndexFailures());
            if (!settled && !followed)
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
