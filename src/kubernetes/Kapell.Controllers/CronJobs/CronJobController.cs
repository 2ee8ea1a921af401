using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Jobs;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Schedules;
using Kapell.Machinery;

namespace Kapell.Controllers.CronJobs;

/// <summary>Creates the Jobs of CronJobs on schedule. A Job's name contains its scheduled minute, so no time is run twice.</summary>
/// <remarks>Kubernetes: pkg/controller/cronjob</remarks>
internal sealed class CronJobController : IReconciler<ObjectKey>
{
    private static readonly TimeSpan CacheWait = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan AfterTime = TimeSpan.FromMilliseconds(100);
    private readonly KubeClient _client;
    private readonly Informer _crons;
    private readonly Informer _jobs;
    private readonly WorkQueue<ObjectKey> _queue;
    private readonly EventRecorder _events;
    private readonly WrittenJobVersions _written;
    private readonly TimeProvider _time;

    private CronJobController(ControllerContext context)
    {
        _client = context.ClientFor("cronjob-controller");
        _time = context.Time;
        _written = new WrittenJobVersions(_time);
        _crons = context.Informers.For(Resources.CronJobs);
        _jobs = context.Informers.For(Resources.Jobs);
        _jobs.AddIndex(Owners.ControllerIndexName, Owners.ControllerIndex);
        _queue = context.Queue();
        _events = context.RecorderFor("cronjob-controller", _client);
        _crons.AddHandler(new InformerHandler
        {
            OnAdded = c => _queue.Add(c.Key),
            OnUpdated = CronJobUpdated,
            OnDeleted = c => _queue.Add(c.Key),
        });
        _jobs.AddHandler(InformerHandler.ForAll(j =>
        {
            if (Owners.ControllerOf(j) is { Kind: "CronJob" } r)
            {
                _queue.Add(new ObjectKey(j.Namespace, r.Name));
            }
        }));
    }

    public string Name => "cronjob-controller";

    public static IController Create(ControllerContext context)
    {
        CronJobController c = new(context);
        return new QueueController<ObjectKey>(c, c._queue, context.Options.ConcurrentCronJobSyncs, [c._crons, c._jobs],
            context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_crons.Get(key) is not { } cron)
        {
            _written.Forget(key);
            return ReconcileResult.Done;
        }

        if (_written.IsBehind(cron))
        {
            return ReconcileResult.After(CacheWait); // a stale cache would repeat events; the watch usually requeues sooner
        }

        JsonObject status = cron.Status.Object();
        IReadOnlyList<KubeObject> jobs = _jobs.Store.ByIndex(Owners.ControllerIndexName, cron.Uid);
        Exception? cleanupFailure = null; // a Job that cannot be deleted does not stop the schedule
        foreach (KubeObject old in CronJobPlan.Surplus(cron, jobs, _time.GetUtcNow()))
        {
            Exception? failure = await Retries.FailureOfAsync(DeleteJobAsync(cron, old, cancellation));
            cleanupFailure ??= failure;
            if (failure is null)
            {
                RemoveActive(status, old.Uid);
            }
        }

        await LookAtJobsAsync(cron, jobs, status, cancellation);
        TimeSpan? again = null;
        try
        {
            again = cron.IsDeleting ? null : await ScheduleAsync(cron, status, cancellation);
        }
        finally
        {
            await UpdateStatusAsync(cron, status, cancellation);
        }

        if (again is { } wait)
        {
            _queue.AddAfter(key, wait);
        }

        if (cleanupFailure is not null)
        {
            throw cleanupFailure;
        }

        return ReconcileResult.Done;
    }

    // A new schedule is first synced at its next time, so the edit itself starts no Job for a time that has passed.
    // Kubernetes: pkg/controller/cronjob/cronjob_controllerv2.go updateCronJob
    private void CronJobUpdated(KubeObject old, KubeObject cron)
    {
        bool isSame = old.Spec.Text("schedule") == cron.Spec.Text("schedule") && old.Spec.Text("timeZone") == cron.Spec.Text("timeZone");
        if (isSame)
        {
            _queue.Add(cron.Key);
        }
        else if (ZoneOf(cron) is { } zone && Evaluate(cron, zone, _time.GetUtcNow()).Wait is { } wait)
        {
            _queue.AddAfter(cron.Key, wait);
        }
    }

    /// <summary>Returns the time that is due and the delay until the next one. A bad schedule has neither, and gets a warning.</summary>
    private (DueTime Due, TimeSpan? Wait) Evaluate(KubeObject cron, Zone zone, DateTimeOffset now)
    {
        string text = cron.Spec.Text("schedule");
        if (text.Contains("TZ", StringComparison.Ordinal))
        {
            _events.Warning(cron, "UnsupportedSchedule", $"CRON_TZ or TZ used in schedule \"{text}\" is not officially supported, see "
                + "https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/ for more details");
        }

        CronSchedule? schedule = null;
        try
        {
            schedule = CronSchedule.Parse(text);
            DueTime due = CronJobPlan.Due(cron, schedule, zone, now);
            return (due, CronJobPlan.Upcoming(cron, due, schedule, zone, now) - now + AfterTime);
        }
        catch (FormatException e) when (schedule is null)
        {
            _events.Warning(cron, "UnparseableSchedule", $"unparseable schedule: \"{text}\" : {e.Message}");
        }
        catch (FormatException e)
        {
            _events.Warning(cron, "InvalidSchedule", $"invalid schedule: {text} : {e.Message}");
        }

        return default;
    }

    private async Task LookAtJobsAsync(KubeObject cron, IReadOnlyList<KubeObject> jobs, JsonObject status, CancellationToken cancellation)
    {
        HashSet<string> known = [.. Active(status).Select(a => Text(a, "uid"))];
        foreach (KubeObject job in jobs)
        {
            JsonElement? end = JobView.FinishedCondition(job);
            if (end is null)
            {
                if (!known.Contains(job.Uid) && !JustMade(cron, job))
                {
                    _events.Warning(cron, "UnexpectedJob", $"Saw a job that the controller did not create or forgot: {job.Name}");
                }

                continue;
            }

            if (known.Contains(job.Uid))
            {
                RemoveActive(status, job.Uid);
                _events.Normal(cron, "SawCompletedJob", $"Saw completed job: {job.Name}, condition: {end.Value.Text("type")}");
            }

            string done = job.Status.Text("completionTime");
            if (end.Value.Text("type") == "Complete" && string.CompareOrdinal(done, status["lastSuccessfulTime"]?.ToString() ?? "") > 0)
            {
                status["lastSuccessfulTime"] = done;
            }
        }

        foreach (JsonObject active in Active(status).Where(a => jobs.All(j => j.Uid != Text(a, "uid"))).ToArray())
        {
            if (await GetJobAsync(new ObjectKey(cron.Namespace, Text(active, "name")), cancellation) is not { } there
                || there.Uid != Text(active, "uid"))
            {
                _events.Normal(cron, "MissingJob", $"Active job went missing: {Text(active, "name")}");
                RemoveActive(status, Text(active, "uid"));
            }
        }
    }

    // Recognizes a Job that this controller created but that the cached status does not list yet.
    private static bool JustMade(KubeObject cron, KubeObject job) =>
        job.Annotations.ContainsKey(CronJobPlan.ScheduledAt) && job.Name.StartsWith(cron.Name, StringComparison.Ordinal);

    /// <summary>Creates the Job that is due, if any. Returns the delay until the next scheduled time.</summary>
    private async Task<TimeSpan?> ScheduleAsync(KubeObject cron, JsonObject status, CancellationToken cancellation)
    {
        if (ZoneOf(cron) is not { } zone || cron.Spec.Bool("suspend"))
        {
            return null;
        }

        DateTimeOffset now = _time.GetUtcNow();
        (DueTime due, TimeSpan? wait) = Evaluate(cron, zone, now);
        if (due.ManyMissed)
        {
            _events.Warning(cron, "TooManyMissedTimes",
                "too many missed start times. Set or decrease .spec.startingDeadlineSeconds or check clock skew");
        }

        if (due.At is not { } at || Active(status).Any(a => Text(a, "name") == CronJobPlan.JobName(cron, at)))
        {
            return wait;
        }

        if (cron.Spec.Has("startingDeadlineSeconds") && at.PlusSeconds(cron.Spec.Long("startingDeadlineSeconds")) < now)
        {
            _events.Warning(cron, "MissSchedule", $"Missed scheduled time to start a job: {at.UtcDateTime:R}");
            return wait;
        }

        if (cron.Spec.Text("concurrencyPolicy") == "Forbid" && Active(status).Any())
        {
            _events.Normal(cron, "JobAlreadyActive",
                "Not starting job because prior execution is running and concurrency policy is Forbid");
            return wait;
        }

        await ReplaceAsync(cron, status, cancellation);
        await StartAsync(cron, status, at, cron.Spec.Has("timeZone") ? zone : Zone.Utc, cancellation);
        return wait;
    }

    private async Task ReplaceAsync(KubeObject cron, JsonObject status, CancellationToken cancellation)
    {
        if (cron.Spec.Text("concurrencyPolicy") != "Replace")
        {
            return;
        }

        foreach (JsonObject active in Active(status).ToArray())
        {
            if (await GetJobAsync(new ObjectKey(cron.Namespace, Text(active, "name")), cancellation) is { } job)
            {
                await DeleteJobAsync(cron, job, cancellation);
            }

            RemoveActive(status, Text(active, "uid"));
        }
    }

    private async Task StartAsync(KubeObject cron, JsonObject status, DateTimeOffset at, Zone zone, CancellationToken cancellation)
    {
        KubeObject job;
        try
        {
            job = await _client.CreateAsync(Resources.Jobs, cron.Namespace, CronJobPlan.Make(cron, at, zone), cancellation);
            _events.Normal(cron, "SuccessfulCreate", $"Created job {job.Name}");
        }
        catch (StatusException e) when (e.IsAlreadyExists)
        {
            // Either an earlier sync created the Job and its status update was lost, or the Job is unrelated and is left alone.
            job = await _client.GetAsync(Resources.Jobs, new ObjectKey(cron.Namespace, CronJobPlan.JobName(cron, at)), cancellation);
            if (!Owners.IsControlledBy(job, cron))
            {
                return;
            }
        }
        catch (StatusException e)
        {
            if (!PodControl.IsNamespaceTerminating(e))
            {
                _events.Warning(cron, "FailedCreate", $"Error creating job: {e.Message}");
            }

            throw;
        }

        JsonArray active = status["active"] as JsonArray ?? [];
        active.Add((JsonNode)new JsonObject
        {
            ["apiVersion"] = "batch/v1", ["kind"] = "Job", ["name"] = job.Name, ["namespace"] = job.Namespace,
            ["resourceVersion"] = job.ResourceVersion, ["uid"] = job.Uid,
        });
        if (active.Parent is null)
        {
            status["active"] = active;
        }

        status["lastScheduleTime"] = Times.Text(at);
    }

    private Zone? ZoneOf(KubeObject cron)
    {
        string name = cron.Spec.Text("timeZone");
        if (name.Length == 0)
        {
            return Zone.Of(_time.LocalTimeZone);
        }

        Zone? zone = Zone.Find(name);
        if (zone is null)
        {
            _events.Warning(cron, "UnknownTimeZone", $"invalid timeZone: \"{name}\": unknown time zone {name}");
        }

        return zone;
    }

    private async Task<KubeObject?> GetJobAsync(ObjectKey key, CancellationToken cancellation)
    {
        try
        {
            return await _client.GetAsync(Resources.Jobs, key, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return null;
        }
    }

    private async Task DeleteJobAsync(KubeObject cron, KubeObject job, CancellationToken cancellation)
    {
        try
        {
            await _client.DeleteAsync(Resources.Jobs, job.Key,
                new DeleteOptions { PropagationPolicy = "Background", PreconditionUid = job.Uid }, cancellation);
            _events.Normal(cron, "SuccessfulDelete", $"Deleted job {job.Name}");
        }
        catch (StatusException e) when (e.IsNotFound || e.IsConflict)
        {
            // The Job was already deleted or recreated.
        }
        catch (StatusException e)
        {
            _events.Warning(cron, "FailedDelete", $"Deleted job: {e.Message}");
            throw;
        }
    }

    private async Task UpdateStatusAsync(KubeObject cron, JsonObject status, CancellationToken cancellation)
    {
        if (!JsonNode.DeepEquals(status, cron.Status.Object()))
        {
            JsonObject json = cron.ToNode();
            json["status"] = status;
            _written.Add(await _client.UpdateStatusAsync(Resources.CronJobs, cron.Key, json, cancellation));
        }
    }

    private static IEnumerable<JsonObject> Active(JsonObject status) => (status["active"] as JsonArray ?? []).OfType<JsonObject>();

    private static void RemoveActive(JsonObject status, string uid)
    {
        JsonArray left = new([.. Active(status).Where(a => Text(a, "uid") != uid).Select(a => a.DeepClone())]);
        if (left.Count > 0)
        {
            status["active"] = left;
        }
        else
        {
            status.Remove("active");
        }
    }

    private static string Text(JsonObject o, string field) => o[field]?.ToString() ?? "";
}
