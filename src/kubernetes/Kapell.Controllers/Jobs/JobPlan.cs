using System.Text.Json;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Jobs;

/// <summary>A Job's outcome: failure or success, with the reason and message for its condition.</summary>
internal sealed record JobEnd(bool Failed, string Reason, string Message);

/// <summary>Decides when a Job is finished and which pods to create or delete. Pure.</summary>
/// <remarks>Kubernetes: pkg/controller/job/job_controller.go, success_policy.go</remarks>
internal static class JobPlan
{
    /// <summary>Returns the Job's outcome, or null if it is not finished.</summary>
    public static JobEnd? End(KubeObject job, JobCount count, IReadOnlyList<KubeObject> pods, DateTimeOffset? started, DateTimeOffset now)
    {
        if (FailJob(job, pods) is { } why)
        {
            return new JobEnd(true, "PodFailurePolicy", why);
        }

        long limit = job.Spec.Long("backoffLimit", 6);
        if (count.Failed > limit || RestartedTooOften(job, pods, limit))
        {
            return new JobEnd(true, "BackoffLimitExceeded", "Job has reached the specified backoff limit");
        }

        if (job.Spec.Has("activeDeadlineSeconds") && started is { } start
            && start.PlusSeconds(job.Spec.Long("activeDeadlineSeconds")) <= now
            && !job.Spec.Bool("suspend"))
        {
            return new JobEnd(true, "DeadlineExceeded", "Job was active longer than specified deadline");
        }

        if (FailedByIndexes(job, count) is { } failed)
        {
            return failed;
        }

        if (SuccessRule(job, count) is { } rule)
        {
            return new JobEnd(false, "SuccessPolicy", $"Matched rules at index {rule}");
        }

        // A work queue Job (no spec.completions) is complete when one pod has succeeded and none is active.
        bool complete = job.Completions() is { } completions ? count.Succeeded >= completions
            : count.Succeeded > 0 && count.Active.Count == 0;
        return complete ? new JobEnd(false, "CompletionsReached", "Reached expected number of succeeded pods") : null;
    }

    /// <summary>Returns the desired number of active pods.</summary>
    public static long WantedActive(KubeObject job, JobCount count)
    {
        if (job.Spec.Bool("suspend"))
        {
            return 0;
        }

        if (job.Completions() is not { } completions)
        {
            // After the first success the work queue is assumed to be empty, so no new pod is started.
            return count.Succeeded > 0 ? count.Active.Count : job.Parallelism();
        }

        return Math.Max(0, Math.Min(completions - count.Succeeded, job.Parallelism()));
    }

    /// <summary>Returns the number of pods to create. Terminating pods occupy their slot if the Job replaces only failed pods.</summary>
    public static long Missing(KubeObject job, JobCount count, long wanted, long active) =>
        wanted - active - (job.ReplacesOnlyFailed() ? count.Terminating : 0);

    /// <summary>
    /// Returns the lowest indexes that are neither finished nor running. With backoffLimitPerIndex, indexes in back-off keep their slot,
    /// and <paramref name="wait"/> is the time until the first of them is due.
    /// </summary>
    public static IReadOnlyList<int> NextIndexes(
        KubeObject job, JobCount count, IEnumerable<KubeObject> pods, int number, DateTimeOffset now, out TimeSpan? wait)
    {
        bool strict = job.ReplacesOnlyFailed();
        HashSet<int> busy = [.. pods.Where(p => strict ? !p.IsFinished() : p.IsActive()).Select(p => p.CompletionIndex())];
        List<int> next = [];
        wait = null;
        long completions = job.Completions() ?? 0;
        for (long at = Free(0); at < completions && number > 0; at = Free(at + 1))
        {
            int i = (int)at;
            if (busy.Contains(i))
            {
                continue;
            }

            number--;
            TimeSpan left = count.Held.TryGetValue(i, out KubeObject? failed)
                ? JobBackoff.Left(failed.FinishedAt(), failed.AllIndexFailures() + 1, now) : TimeSpan.Zero;
            if (left <= TimeSpan.Zero)
            {
                next.Add(i);
            }
            else if (wait is null || left < wait)
            {
                wait = left;
            }
        }

        return next;

        long Free(long from)
        {
            while (true)
            {
                long free = count.CompletedIndexes.NextFree(from);
                free = count.FailedIndexes?.NextFree(free) ?? free;
                if (free == from)
                {
                    return from;
                }

                from = free;
            }
        }
    }

    private static string? FailJob(KubeObject job, IReadOnlyList<KubeObject> pods)
    {
        if (!job.Spec.Has("podFailurePolicy"))
        {
            return null;
        }

        // A terminating pod without the tracking finalizer was deleted by this controller or is counted already, so no rule applies.
        foreach (KubeObject pod in pods.Where(p => p.HasFailed(job) && (p.HasTracking() || !p.IsDeleting)))
        {
            if (FailureVerdict.Of(job, pod) is { Action: FailureAction.FailJob, Message: var message })
            {
                return message;
            }
        }

        return null;
    }

    private static bool RestartedTooOften(KubeObject job, IReadOnlyList<KubeObject> pods, long limit)
    {
        if (job.Spec.Get("template", "spec").Text("restartPolicy") != "OnFailure")
        {
            return false;
        }

        long restarts = pods.Where(p => p.Phase() is "Running" or "Pending").Sum(p =>
            p.Status.Items("initContainerStatuses").Concat(p.Status.Items("containerStatuses")).Sum(c => c.Long("restartCount")));
        return limit == 0 ? restarts > 0 : restarts >= limit;
    }

    /// <summary>
    /// Returns the active pods to delete: those with an out-of-range or duplicate index, then any above the desired count.
    /// </summary>
    public static List<KubeObject> Surplus(KubeObject job, IReadOnlyList<KubeObject> active, long wanted)
    {
        static List<KubeObject> Beyond(IReadOnlyList<KubeObject> pods, long kept) =>
            pods.Count > kept ? [.. ReplicaSets.PodRanking.ForJob(pods.OrderBy(p => p.CompletionIndex())).SkipLast((int)kept)] : [];
        List<KubeObject> misplaced = !job.IsIndexed() ? [] : [.. active.GroupBy(static p => p.CompletionIndex())
            .SelectMany(g => Beyond([.. g], g.Key >= 0 && g.Key < job.Spec.Long("completions") ? 1 : 0))];
        return [.. misplaced, .. Beyond([.. active.Except(misplaced)], wanted)];
    }

    private static JobEnd? FailedByIndexes(KubeObject job, JobCount count)
    {
        if (count.FailedIndexes is not { Count: > 0 } failed)
        {
            return null;
        }

        if (job.Spec.Has("maxFailedIndexes") && failed.Count > job.Spec.Long("maxFailedIndexes"))
        {
            return new JobEnd(true, "MaxFailedIndexesExceeded", "Job has exceeded the specified maximal number of failed indexes");
        }

        return failed.Count + count.CompletedIndexes.Count >= job.Completions()
            ? new JobEnd(true, "FailedIndexes", "Job has failed indexes") : null;
    }

    /// <summary>Returns the index of the first rule of the success policy that is met, or null.</summary>
    private static int? SuccessRule(KubeObject job, JobCount count)
    {
        int at = 0;
        foreach (JsonElement rule in job.Spec.Get("successPolicy").Items("rules"))
        {
            IndexSet? named = rule.Has("succeededIndexes") ? IndexSet.Parse(rule.Text("succeededIndexes"), job.Completions() ?? 0) : null;
            long done = named is null ? count.CompletedIndexes.Count : named.CountCommon(count.CompletedIndexes);
            long wanted = rule.Has("succeededCount") ? rule.Long("succeededCount") : named?.Count ?? long.MaxValue;
            if (done >= wanted && done > 0)
            {
                return at;
            }

            at++;
        }

        return null;
    }
}
