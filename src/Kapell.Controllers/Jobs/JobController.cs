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
    private readonly JobPods _jobPods;
    private readonly FinalizerRemovals _freed = new();
    private readonly WrittenJobVersions _written;
    private readonly TimeProvider _time;

    private JobController(ControllerContext context)
    {
        KubeClient client = context.ClientFor("job-controller");
        _time = context.Time;
        _jobs = context.Informers.For(Resources.Jobs);
        _pods = context.Informers.For(Resources.Pods);
        _queue = context.Queue();
        _expectations = new Expectations(_time);
        _events = context.RecorderFor("job-controller", client);
        _podControl = new PodControl(client, _events);
        _jobPods = new JobPods(context.RandomFor());
        _written = new WrittenJobVersions(_time);
        _writer = new JobStatusWriter(client, _freed, _written, _time);
        _claims = new Claims(client, Resources.Jobs, Resources.Pods, _pods);
        _pods.AddIndex(Owners.ControllerIndexName, Owners.ControllerIndex);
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
            _expectations.Forget(key);
            _written.Forget(key);
            return ReconcileResult.Done;
        }

        if (_written.IsBehind(job))
        {
            return ReconcileResult.After(CacheWait); // stale cache; the watch usually requeues the Job sooner
        }

        if (job.IsManagedElsewhere())
        {
            return ReconcileResult.Done;
        }

        // Read the expectations before listing the pods. Otherwise they could be satisfied by pods that the list does not contain.
        bool mayScale = _expectations.Satisfied(key);
        IReadOnlySet<string> freed = _freed.Snapshot(), deleted = _expectations.UnobservedDeletions(key);
        List<KubeObject> pods = await _claims.ClaimAsync(job, LabelMatch.Of(job.Spec.Get("selector")), _ => true, cancellation,
            JobView.TrackingFinalizer);
        if (JobView.FinishedCondition(job) is not null)
        {
            await _writer.FreeAsync(pods.Where(p => p.HasTracking()), cancellation);
            return ReconcileResult.Done;
        }

        DateTimeOffset now = _time.GetUtcNow();
        JobCount count = JobCount.Of(job, pods, freed);
        DateTimeOffset? started = Times.TryParse(job.Status.Text("startTime"), out DateTimeOffset t) ? t : null;
        JobEnd? end = PendingEnd(job) ?? JobPlan.End(job, count, pods, started, now);
        TimeSpan? again = null;
        List<KubeObject> active = [.. count.Active];
        if (end is not null)
        {
            // The active pods of a failed Job are counted as failures, as in upstream; those of a complete Job are not.
            active.RemoveAll(p => deleted.Contains(p.Uid));
            if (active.Count > 0)
            {
                await DeleteAsync(job, active, isCounted: end.Failed, cancellation);
            }

            active.Clear();
        }
        else if (mayScale && !job.IsDeleting)
        {
            again = await ScaleAsync(job, count, pods, active, cancellation);
        }

        JobProgress progress = new(job, count, active, end, pods.Any(p => !p.IsFinished()));
        bool finished = await _writer.WriteAsync(progress, pods, cancellation);
        TellSuspension(job);
        if (finished && end is not null)
        {
            _events.Record(job, end.Failed ? "Warning" : "Normal", end.Failed ? end.Reason : "Completed",
                end.Failed ? end.Message : "Job completed");
        }

        return new ReconcileResult(Sooner(again, DeadlineIn(job, started, now)));
    }

    private void TellSuspension(KubeObject job)
    {
        bool was = job.Condition("Suspended").Text("status") == "True", now = job.Spec.Bool("suspend");
        if (was != now)
        {
            _events.Normal(job, now ? "Suspended" : "Resumed", now ? "Job suspended" : "Job resumed");
        }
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

    private async Task<TimeSpan?> ScaleAsync(KubeObject job, JobCount count, List<KubeObject> pods, List<KubeObject> active,
        CancellationToken cancellation)
    {
        long wanted = JobPlan.WantedActive(job, count);
        if (JobPlan.Surplus(job, active, wanted) is { Count: > 0 } doomed)
        {
            // Remove the tracking finalizer from surplus pods first, so that they are not counted as failed.
            // Kubernetes: pkg/controller/job/job_controller.go deleteJobPods
            await DeleteAsync(job, doomed, isCounted: false, cancellation);
            active.RemoveAll(doomed.Contains);
            return null;
        }

        int missing = (int)Math.Min(JobPlan.Missing(job, count, wanted, active.Count), PodsAtOnceMax);
        if (missing <= 0)
        {
            return null;
        }

        TimeSpan backoff = job.HasBackoffPerIndex() ? TimeSpan.Zero : JobPlan.Backoff(job, pods, _time.GetUtcNow());
        return backoff > TimeSpan.Zero ? backoff : await CreateAsync(job, count, pods, active, missing, cancellation);
    }

    /// <param name="isCounted">True to keep the tracking finalizer, so that the pods are counted as failed.</param>
    private async Task DeleteAsync(KubeObject job, List<KubeObject> doomed, bool isCounted, CancellationToken cancellation)
    {
        _expectations.ExpectDeletions(job.Key, doomed.Select(p => p.Uid));
        try
        {
            if (!isCounted)
            {
                await _writer.FreeAsync(doomed, cancellation);
            }

            foreach (KubeObject pod in doomed)
            {
                if (!await _podControl.DeleteAsync(job, pod, cancellation))
                {
                    _expectations.DeletionObserved(job.Key, pod.Uid);
                }
            }
        }
        catch
        {
            // Clear the expectations, or the next sync would wait for deletions that never happened.
            foreach (KubeObject pod in doomed)
            {
                _expectations.DeletionObserved(job.Key, pod.Uid);
            }

            throw;
        }
    }

    private async Task<TimeSpan?> CreateAsync(
        KubeObject job, JobCount count, List<KubeObject> pods, List<KubeObject> active, int missing, CancellationToken cancellation)
    {
        TimeSpan? wait = null;
        IReadOnlyList<int> indexes = job.IsIndexed() ? JobPlan.NextIndexes(job, count, pods, missing, _time.GetUtcNow(), out wait) : [];
        missing = job.IsIndexed() ? indexes.Count : missing;
        _expectations.ExpectCreations(job.Key, missing);
        JsonObject[] documents = [.. Enumerable.Range(0, missing).Select(i => _jobPods.Make(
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
        if (failure is not null && !(failure is StatusException e && PodControl.IsNamespaceTerminating(e)))
        {
            throw failure;
        }

        return wait;
    }

    private static TimeSpan? DeadlineIn(KubeObject job, DateTimeOffset? started, DateTimeOffset now)
    {
        if (!job.Spec.Has("activeDeadlineSeconds") || started is not { } start || job.Spec.Bool("suspend"))
        {
            return null;
        }

        TimeSpan left = start.PlusSeconds(job.Spec.Long("activeDeadlineSeconds")) - now;
        return left > TimeSpan.Zero ? left : null;
    }

    private static TimeSpan? Sooner(TimeSpan? a, TimeSpan? b) => a is null ? b : b is null || a < b ? a : b;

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
