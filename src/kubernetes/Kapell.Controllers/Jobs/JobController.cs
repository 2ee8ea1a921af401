using System.Collections.Concurrent;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Jobs;

/// <summary>
/// Runs a Job's pods until it completes or fails. Every finished pod is counted exactly once, across restarts and deletions: its UID is
/// written to the status, then its finalizer is removed, then the counter is incremented (KEP-2307).
/// </summary>
/// <remarks>Kubernetes: pkg/controller/job</remarks>
internal sealed class JobController : IReconciler<ObjectKey>
{
    private const int PodsAtOnceMax = 500;
    private static readonly TimeSpan CacheWait = TimeSpan.FromSeconds(1);
    private readonly Informer _jobs;
    private readonly Informer _pods;
    private readonly WorkQueue<ObjectKey> _queue;
    private readonly Expectations _expectations;
    private readonly PodControl _podControl;
    private readonly EventRecorder _events;
    private readonly Claims _claims;
    private readonly JobStatusWriter _writer;
    private readonly ConcurrentDictionary<ObjectKey, JobBackoff> _backoffs = new();
    private readonly FinalizerRemovals _freed = new();
    private readonly WrittenJobVersions _written;
    private readonly TimeProvider _time;

    private JobController(ControllerContext context)
    {
        KubeClient client = context.ClientFor("job-controller");
        _time = context.Time;
        _jobs = context.Informers.For(Resources.Jobs);
        _pods = context.Informers.For(Resources.Pods);
        _queue = context.WorkloadQueue();
        _expectations = new Expectations(_time);
        _events = context.RecorderFor("job-controller", client);
        _podControl = new PodControl(client, _events);
        _written = new WrittenJobVersions(_time);
        _writer = new JobStatusWriter(client, _freed, _written, _time);
        _claims = new Claims(client, Resources.Jobs, Resources.Pods, _pods);
        _pods.AddIndex(Owners.ControllerIndexName, Owners.ControllerIndex);
        _jobs.AddHandler(new InformerHandler { OnDeleted = j => Forget(j.Key) }); // a new Job may have the name by the next sync
        _jobs.AddHandler(InformerHandler.ForAll(j => _queue.Add(j.Key)));
        _pods.AddHandler(new InformerHandler
        {
            OnAdded = p => Notice(p, created: true),
            OnUpdated = (old, p) =>
            {
                if (Owners.ControllerOf(old) is { } before && before != Owners.ControllerOf(p))
                {
                    Notice(old, created: false); // the pod's previous Job
                }

                Notice(p, created: false);
            },
            OnDeleted = p => Notice(p, created: false, gone: true),
        });
    }

    public string Name => "job-controller";

    public static IController Create(ControllerContext context)
    {
        JobController c = new(context);
        return new QueueController<ObjectKey>(c, c._queue, context.Options.ConcurrentJobSyncs, [c._jobs, c._pods], context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_jobs.Get(key) is not { } job)
        {
            Forget(key);
            return ReconcileResult.Done;
        }

        if (_written.IsBehind(job))
        {
            return ReconcileResult.After(CacheWait); // stale cache; the watch usually requeues the Job sooner
        }

        if (job.IsManagedElsewhere() || JobView.FinishedCondition(job) is not null)
        {
            Forget(key);
            return ReconcileResult.Done;
        }

        // Read the expectations before listing the pods. Otherwise they could be satisfied by pods that the list does not contain.
        bool mayScale = _expectations.Satisfied(key);
        IReadOnlySet<string> freed = _freed.Snapshot(), deleted = _expectations.UnobservedDeletions(key);
        List<KubeObject> pods = await _claims.ClaimAsync(job, LabelMatch.Of(job.Spec.Get("selector")), _ => true, cancellation,
            JobView.TrackingFinalizer);
        if (!pods.TrueForAll(p => Owners.IsControlledBy(p, job)))
        {
            return ReconcileResult.After(CacheWait); // an adopted pod can be counted once the cache shows its finalizer
        }

        DateTimeOffset now = _time.GetUtcNow();
        JobCount count = JobCount.Of(job, pods, freed);
        JobBackoff backoff = _backoffs.GetOrAdd(key, static _ => new JobBackoff());
        backoff.Observe([.. count.NewSucceeded, .. count.NewFailed, .. count.Ignored]);
        JobProgress progress = new(job, count);
        if (!mayScale)
        {
            progress.Terminating += progress.Active.RemoveAll(p => deleted.Contains(p.Uid));
        }

        DateTimeOffset started = Times.TryParse(job.Status.Text("startTime"), out DateTimeOffset t) ? t : now;
        Exception? failure = null;
        if ((PendingEnd(job) ?? JobPlan.End(job, count, pods, started, now)) is { } end)
        {
            failure = await DeleteAsync(progress, [.. progress.Active], isCounted: end.Failed, cancellation);
            progress.End = mayScale && progress.Active.Count == 0 ? end : null;
        }
        else if (mayScale && !job.IsDeleting)
        {
            failure = await ScaleAsync(progress, pods, backoff.Left(now), cancellation);

            // A work queue Job with a success is complete, and not suspended, once the suspension has ended its last pod.
            bool isComplete = job.Completions() is null && count.Succeeded > 0 && progress.Active.Count == 0;
            progress.SuspensionChanged = !isComplete && job.Spec.Bool("suspend") != (job.Condition("Suspended").Text("status") == "True");
        }

        RequeueAfter(job, DeadlineIn(job, started, now));
        Tell(progress, finished: await _writer.WriteAsync(progress, cancellation));
        if (failure is not null && !(failure is StatusException e && PodControl.IsNamespaceTerminating(e)))
        {
            throw failure;
        }

        return ReconcileResult.Done;
    }

    private void Forget(ObjectKey key)
    {
        _expectations.Forget(key);
        _written.Forget(key);
        _backoffs.TryRemove(key, out _);
    }

    private void RequeueAfter(KubeObject job, TimeSpan? wait)
    {
        if (wait is { } time)
        {
            _queue.AddAfter(job.Key, time);
        }
    }

    private void Tell(JobProgress progress, bool finished)
    {
        KubeObject job = progress.Job;
        if (progress.SuspensionChanged)
        {
            bool suspended = job.Spec.Bool("suspend");
            _events.Normal(job, suspended ? "Suspended" : "Resumed", suspended ? "Job suspended" : "Job resumed");
        }

        if (!finished)
        {
            return;
        }

        if (progress.End is { Failed: true } end)
        {
            _events.Warning(job, end.Reason, end.Message);
            return;
        }

        if (progress.Count.Succeeded > job.Completions())
        {
            _events.Warning(job, "TooManySucceededPods", "Too many succeeded pods running after completion count reached");
        }

        _events.Normal(job, "Completed", "Job completed");
    }

    /// <summary>
    /// Returns the outcome already recorded as FailureTarget or SuccessCriteriaMet. It is final, whatever the pods do later.
    /// </summary>
    private static JobEnd? PendingEnd(KubeObject job)
    {
        foreach (System.Text.Json.JsonElement c in job.Status.Items("conditions"))
        {
            if (c.Text("type") is "FailureTarget" or "SuccessCriteriaMet" && c.Text("status") == "True")
            {
                return new JobEnd(c.Text("type") == "FailureTarget", c.Text("reason"), c.Text("message"));
            }
        }

        return null;
    }

    private async Task<Exception?> ScaleAsync(JobProgress progress, List<KubeObject> pods, TimeSpan backoff, CancellationToken cancellation)
    {
        KubeObject job = progress.Job;
        long wanted = JobPlan.WantedActive(job, progress.Count);
        if (JobPlan.Surplus(job, progress.Active, wanted) is { Count: > 0 } doomed)
        {
            return await DeleteAsync(progress, doomed, isCounted: false, cancellation);
        }

        int missing = (int)Math.Min(JobPlan.Missing(job, progress.Count, wanted, progress.Active.Count), PodsAtOnceMax);
        if (missing <= 0)
        {
            return null;
        }

        if (backoff > TimeSpan.Zero && !job.HasBackoffPerIndex())
        {
            RequeueAfter(job, backoff);
            return null;
        }

        return await CreateAsync(job, progress.Count, pods, progress.Active, missing, cancellation);
    }

    /// <param name="isCounted">False to remove the tracking finalizer first, so that the pods are not counted as failed.</param>
    /// <remarks>Kubernetes: pkg/controller/job/job_controller.go deleteJobPods, deleteActivePods</remarks>
    private async Task<Exception?> DeleteAsync(JobProgress progress, List<KubeObject> pods, bool isCounted, CancellationToken cancellation)
    {
        Exception? first = null;
        if (!isCounted)
        {
            (pods, first) = await _writer.FreeAsync(pods, cancellation);
            progress.Count.Tracked.RemoveAll(pods.ToHashSet().Contains);
        }

        foreach (KubeObject[] batch in pods.Chunk(PodsAtOnceMax))
        {
            (List<KubeObject> deleted, Exception? failure) =
                await _podControl.DeleteAllAsync(progress.Job, batch, _expectations, cancellation);
            progress.Terminating += progress.Active.RemoveAll(deleted.ToHashSet().Contains);
            first ??= failure;
        }

        return first;
    }

    private async Task<Exception?> CreateAsync(
        KubeObject job, JobCount count, List<KubeObject> pods, List<KubeObject> active, int missing, CancellationToken cancellation)
    {
        TimeSpan? wait = null;
        IReadOnlyList<int> indexes = job.IsIndexed() ? JobPlan.NextIndexes(job, count, pods, missing, _time.GetUtcNow(), out wait) : [];
        missing = job.IsIndexed() ? indexes.Count : missing;
        _expectations.ExpectCreations(job.Key, missing);
        JsonObject[] documents = [.. Enumerable.Range(0, missing).Select(i => JobPods.Make(
            job, job.IsIndexed() ? indexes[i] : null, job.IsIndexed() ? count.Held.GetValueOrDefault(indexes[i]) : null))];
        List<KubeObject> created = [];
        (int succeeded, Exception? failure) = await PodControl.SlowStartAsync(missing, async i =>
        {
            KubeObject pod = await _podControl.CreateAsync(job, documents[i], cancellation);
            lock (created)
            {
                created.Add(pod);
            }
        });
        for (int i = succeeded; i < missing; i++)
        {
            _expectations.CreationObserved(job.Key);
        }

        active.AddRange(created);
        RequeueAfter(job, wait);
        return failure;
    }

    private static TimeSpan? DeadlineIn(KubeObject job, DateTimeOffset start, DateTimeOffset now)
    {
        if (!job.Spec.Has("activeDeadlineSeconds") || job.Spec.Bool("suspend"))
        {
            return null;
        }

        TimeSpan left = start.PlusSeconds(job.Spec.Long("activeDeadlineSeconds")) - now;
        return left > TimeSpan.Zero ? left : null;
    }

    private void Notice(KubeObject pod, bool created, bool gone = false)
    {
        _freed.Seen(pod, gone);
        if (Owners.ControllerOf(pod) is not { } r)
        {
            // The pod is an orphan: enqueue the Jobs that could adopt it.
            foreach (KubeObject candidate in _jobs.Store.List(pod.Namespace)
                .Where(j => LabelMatch.Of(j.Spec.Get("selector")).Matches(pod.Labels)))
            {
                _queue.Add(candidate.Key);
            }

            return;
        }

        if (r.Kind != "Job")
        {
            return;
        }

        ObjectKey key = new(pod.Namespace, r.Name);
        if (_jobs.Get(key) is { } job && job.Uid == r.Uid)
        {
            if (created && !pod.IsDeleting)
            {
                _expectations.CreationObserved(key);
            }

            if (gone || pod.IsDeleting)
            {
                _expectations.DeletionObserved(key, pod.Uid);
            }
        }

        _queue.Add(key);
    }
}
