using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Jobs;

/// <summary>The result of one sync of a Job, from which its status is written.</summary>
internal sealed class JobProgress(KubeObject job, JobCount count)
{
    public KubeObject Job { get; } = job;

    public JobCount Count { get; } = count;

    /// <summary>The active pods after the creations and deletions of this sync.</summary>
    public List<KubeObject> Active { get; } = [.. count.Active];

    public long Terminating { get; set; } = count.Terminating;

    /// <summary>The outcome, once no pod is active and the cache shows every created pod.</summary>
    public JobEnd? End { get; set; }

    /// <summary>True if this sync has acted on a change of spec.suspend.</summary>
    public bool SuspensionChanged { get; set; }
}

/// <summary>Writes a Job's status and removes tracking finalizers, in an order that counts every pod exactly once.</summary>
internal sealed class JobStatusWriter(KubeClient client, FinalizerRemovals freed, WrittenJobVersions written, TimeProvider time)
{
    private const int UncountedMax = 500;

    /// <summary>Writes the status. Returns true if it wrote the terminal condition, Complete or Failed.</summary>
    public async Task<bool> WriteAsync(JobProgress p, CancellationToken cancellation)
    {
        // 1. Record the UIDs of newly finished pods in uncountedTerminatedPods.
        JsonObject status = Status(p);
        HashSet<string> listed = [.. Uncounted(p.Job, "succeeded"), .. Uncounted(p.Job, "failed")];
        List<KubeObject> done = p.Count.Tracked.FindAll(pod => listed.Contains(pod.Uid));
        IEnumerable<KubeObject> unlisted = p.Count.Tracked.Where(pod => !listed.Contains(pod.Uid) && IsDone(p, pod));
        foreach (KubeObject pod in unlisted.Take(UncountedMax - done.Count))
        {
            done.Add(pod);
            if (CounterOf(p, pod) is { } counter)
            {
                AddUncounted(status, counter, pod.Uid);
            }
        }

        KubeObject job = await UpdateAsync(p.Job, status, cancellation);

        // 2. Remove their finalizers.
        (List<KubeObject> free, Exception? failure) = await FreeAsync(done, cancellation);

        // 3. Move the UIDs of the pods without a finalizer into the counters.
        HashSet<string> tracked = [.. p.Count.Tracked.Except(free).Select(pod => pod.Uid)];
        status = Folded(job, tracked);
        JobEnd? final = tracked.Count == 0 && p.Terminating == 0 ? p.End : null;
        if (final is not null)
        {
            DateTimeOffset now = time.GetUtcNow();
            SetCondition(status, final.Failed ? "Failed" : "Complete", "True", final.Reason, final.Message, now);
            status.SetOrRemove("completionTime", final.Failed ? "" : Times.Text(now));
        }

        await UpdateAsync(job, status, cancellation);
        if (failure is not null)
        {
            throw failure;
        }

        return final is not null;
    }

    /// <summary>Removes tracking finalizers. Returns the pods that have none any more, and the first failure.</summary>
    public async Task<(List<KubeObject> Free, Exception? Failure)> FreeAsync(IEnumerable<KubeObject> pods, CancellationToken cancellation)
    {
        List<KubeObject> free = [];
        Exception? first = null;
        foreach (KubeObject pod in pods)
        {
            Exception? failure = pod.HasTracking() ? await Retries.FailureOfAsync(FreeAsync(pod, cancellation)) : null;
            first ??= failure;
            if (failure is null)
            {
                free.Add(pod);
            }
        }

        return (free, first);
    }

    private async Task FreeAsync(KubeObject pod, CancellationToken cancellation)
    {
        JsonObject metadata = new()
        {
            ["uid"] = pod.Uid,
            ["$deleteFromPrimitiveList/finalizers"] = new JsonArray(JobView.TrackingFinalizer),
        };
        freed.Add(pod.Uid);
        try
        {
            await client.PatchAsync(Resources.Pods, pod.Key, PatchKind.Strategic, new JsonObject { ["metadata"] = metadata }, cancellation);
        }
        catch (StatusException e) when (e.IsGoneOrReplaced)
        {
            // The pod was deleted or recreated, so its finalizer needs no removal.
        }
        catch
        {
            freed.Remove(pod.Uid);
            throw;
        }
    }

    // A Job that has an outcome or is being deleted waits for no pod, and holds none back for a replacement.
    // Kubernetes: pkg/controller/job/job_controller.go canRemoveFinalizer
    private static bool IsDone(JobProgress p, KubeObject pod) => p.End is not null || p.Job.IsDeleting || pod.Phase() == "Succeeded"
        || (pod.HasFailed(p.Job) && p.Count.Held.GetValueOrDefault(pod.CompletionIndex()) != pod);

    /// <summary>Returns the status field that counts a pod, or null. The unfinished pods of a failed Job count as failed.</summary>
    private static string? CounterOf(JobProgress p, KubeObject pod)
    {
        if (pod.Phase() == "Succeeded")
        {
            return p.Job.IsIndexed() ? null : "succeeded"; // completedIndexes is idempotent, and needs no UID
        }

        bool failed = pod.HasFailed(p.Job) || p.End is { Failed: true };
        return failed && pod.IsInRange(p.Job) && FailureVerdict.Of(p.Job, pod).Action != FailureAction.Ignore ? "failed" : null;
    }

    private JsonObject Status(JobProgress p)
    {
        DateTimeOffset now = time.GetUtcNow();
        JsonObject status = p.Job.Status.Object();
        bool suspended = p.Job.Spec.Bool("suspend");

        // A finished Job needs a startTime, unless it is suspended and has no completions to reach.
        if (!suspended || (p.End is not null && p.Job.Completions() != 0))
        {
            status["startTime"] ??= Times.Text(now);
        }

        status.SetOrRemove("active", p.Active.Count);
        status["ready"] = p.Active.Count(pod => pod.IsReady());
        status["terminating"] = p.Terminating;
        status["uncountedTerminatedPods"] ??= new JsonObject();
        if (p.Job.IsIndexed())
        {
            status.SetOrRemove("completedIndexes", p.Count.CompletedIndexes.ToString());
            status.SetOrRemove("succeeded", p.Count.CompletedIndexes.Count);
        }

        if (p.Count.FailedIndexes is { } failed)
        {
            status["failedIndexes"] = failed.ToString();
        }

        if (p.SuspensionChanged && suspended)
        {
            SetCondition(status, "Suspended", "True", "JobSuspended", "Job suspended", now);
            status.Remove("startTime"); // lets users change the resources and scheduling directives of a suspended Job
        }
        else if (p.SuspensionChanged)
        {
            SetCondition(status, "Suspended", "False", "JobResumed", "Job resumed", now);
            status["startTime"] = Times.Text(now);
        }

        if (p.End is { } end)
        {
            SetCondition(status, end.Failed ? "FailureTarget" : "SuccessCriteriaMet", "True", end.Reason, end.Message, now);
        }

        return status;
    }

    private static void SetCondition(JsonObject status, string type, string value, string reason, string message, DateTimeOffset now)
    {
        Conditions.Set(status, type, value, reason, message, now, withUpdateTime: false);
        Conditions.Find(status, type)!["lastProbeTime"] ??= Times.Text(now); // the condition was just set
    }

    private static void AddUncounted(JsonObject status, string counter, string uid)
    {
        JsonNode uids = status.Child("uncountedTerminatedPods")[counter] ??= new JsonArray();
        uids.AsArray().Add((JsonNode)uid);
    }

    private static JsonObject Folded(KubeObject job, HashSet<string> tracked)
    {
        JsonObject status = job.Status.Object();
        status["uncountedTerminatedPods"] = new JsonObject();
        foreach (string counter in (string[])["succeeded", "failed"])
        {
            foreach (string uid in Uncounted(job, counter).Where(tracked.Contains))
            {
                AddUncounted(status, counter, uid);
            }

            if (counter == "failed" || !job.IsIndexed())
            {
                status.SetOrRemove(counter, job.Status.Long(counter) + Uncounted(job, counter).Count(uid => !tracked.Contains(uid)));
            }
        }

        return status;
    }

    private static IEnumerable<string> Uncounted(KubeObject job, string field) =>
        job.Status.Get("uncountedTerminatedPods").Items(field).Select(u => u.GetString() ?? "");

    private async Task<KubeObject> UpdateAsync(KubeObject job, JsonObject status, CancellationToken cancellation)
    {
        if (JsonNode.DeepEquals(status, job.Status.Object()))
        {
            return job;
        }

        JsonObject json = job.ToNode();
        json["status"] = status;
        KubeObject now = await client.UpdateStatusAsync(Resources.Jobs, job.Key, json, cancellation);
        written.Add(now);
        return now;
    }
}
