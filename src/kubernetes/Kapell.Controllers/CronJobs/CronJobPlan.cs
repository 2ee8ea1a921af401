using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Controllers.Jobs;
using Kapell.Controllers.Shared;
using Kapell.Core.Schedules;
using Kapell.Machinery;

namespace Kapell.Controllers.CronJobs;

/// <summary>The scheduled time that is due, if any, and whether so many were missed that a warning is needed.</summary>
internal readonly record struct DueTime(DateTimeOffset? At, bool ManyMissed);

/// <summary>Computes a CronJob's due times and builds its Jobs. Pure.</summary>
/// <remarks>Kubernetes: pkg/controller/cronjob/utils.go</remarks>
internal static class CronJobPlan
{
    public const string ScheduledAt = "batch.kubernetes.io/cronjob-scheduled-timestamp";
    private const int MissedMany = 100;
    private const string NoInterval = "time difference between two schedules is less than 1 second";
    private static readonly TimeSpan SkewMax = TimeSpan.FromMinutes(10);

    /// <summary>Returns the most recent scheduled time since status.lastScheduleTime.</summary>
    /// <exception cref="FormatException">The schedule is never due, or two of its times are less than a second apart.</exception>
    public static DueTime Due(KubeObject cron, CronSchedule schedule, Zone zone, DateTimeOffset now)
    {
        // A last run far in the future is from a clock that has been set back since. It must not suspend the schedule until then.
        DateTimeOffset earliest = LastRun(cron) - now > SkewMax ? now - TimeSpan.FromMinutes(1) : LastRun(cron);
        bool limited = cron.Spec.Has("startingDeadlineSeconds");
        if (limited && now.PlusSeconds(-cron.Spec.Long("startingDeadlineSeconds")) is var bound && bound > earliest)
        {
            earliest = bound;
        }

        if (earliest > now)
        {
            return new DueTime(null, false);
        }

        DateTimeOffset first = schedule.Next(earliest, zone) ?? throw new FormatException(NoInterval);
        if (first > now)
        {
            return new DueTime(null, false);
        }

        if (schedule.Next(first, zone) is not { } second || second > now)
        {
            return new DueTime(first, false);
        }

        double between = Math.Round((second - first).TotalSeconds);
        if (between < 1)
        {
            throw new FormatException(NoInterval);
        }

        bool many = (now - first).TotalSeconds / between >= MissedMany;
        return new DueTime(Newest(schedule, zone, first, now, between), many);
    }

    /// <summary>Returns the first scheduled time after now. The interval of <c>@every</c> counts from the last run, not from now.</summary>
    public static DateTimeOffset? Upcoming(KubeObject cron, DueTime due, CronSchedule schedule, Zone zone, DateTimeOffset now) =>
        (due.At ?? LastRun(cron)) is var last && last < now && schedule.Next(last, zone) is { } next && next > now ? next
        : schedule.Next(now, zone);

    public static string JobName(KubeObject cron, DateTimeOffset at) =>
        cron.Name + "-" + (at.ToUnixTimeSeconds() / 60).ToString(CultureInfo.InvariantCulture);

    public static JsonObject Make(KubeObject cron, DateTimeOffset at, Zone zone)
    {
        System.Text.Json.JsonElement template = cron.Spec.Get("jobTemplate");
        JsonObject annotations = template.Get("metadata", "annotations").Object();
        annotations[ScheduledAt] = at.ToOffset(zone.OffsetAt(at)) is var local && local.Offset == TimeSpan.Zero
            ? Times.Text(at) : local.ToString("yyyy-MM-dd'T'HH:mm:sszzz", CultureInfo.InvariantCulture);
        JsonObject metadata = new()
        {
            ["name"] = JobName(cron, at), ["namespace"] = cron.Namespace, ["annotations"] = annotations,
            ["ownerReferences"] = new JsonArray(Owners.ControllerReference(cron)),
        };
        if (template.Get("metadata").Has("labels"))
        {
            metadata["labels"] = template.Get("metadata", "labels").Node();
        }

        return new JsonObject { ["apiVersion"] = "batch/v1", ["kind"] = "Job", ["metadata"] = metadata,
            ["spec"] = template.Get("spec").Object() };
    }

    /// <summary>Returns the finished Jobs that exceed the history limits, oldest first. Those from the future count as oldest.</summary>
    public static IReadOnlyList<KubeObject> Surplus(KubeObject cron, IReadOnlyList<KubeObject> jobs, DateTimeOffset now)
    {
        bool IsOfWrongClock(KubeObject job) => Times.TryParse(job.Status.Text("startTime"), out DateTimeOffset at) && at - now > SkewMax;
        List<KubeObject> surplus = [];
        foreach ((string type, string field, long absent) in ((string, string, long)[])
            [("Complete", "successfulJobsHistoryLimit", 3), ("Failed", "failedJobsHistoryLimit", 1)])
        {
            KubeObject[] finished =
            [
                .. jobs.Where(j => JobView.FinishedCondition(j)?.Text("type") == type)
                    .OrderByDescending(IsOfWrongClock).ThenBy(j => !j.Status.Has("startTime"))
                    .ThenBy(j => j.Status.Text("startTime"), StringComparer.Ordinal).ThenBy(j => j.Name, StringComparer.Ordinal),
            ];
            surplus.AddRange(finished.Take((int)Math.Max(0, finished.Length - cron.Spec.Long(field, absent))));
        }

        return surplus.FindAll(j => !j.IsDeleting);
    }

    private static DateTimeOffset LastRun(KubeObject cron) =>
        Times.TryParse(cron.Status.Text("lastScheduleTime"), out DateTimeOffset last) ? last : cron.Created();

    // Searches backwards from now with doubling steps, so that a long outage does not iterate over every missed time.
    private static DateTimeOffset Newest(CronSchedule schedule, Zone zone, DateTimeOffset first, DateTimeOffset now, double between)
    {
        for (double back = between; now.AddSeconds(-back) > first; back *= 2)
        {
            if (schedule.Next(now.AddSeconds(-back), zone) is { } t && t <= now)
            {
                return Last(schedule, zone, t, now);
            }
        }

        return Last(schedule, zone, first, now);
    }

    private static DateTimeOffset Last(CronSchedule schedule, Zone zone, DateTimeOffset from, DateTimeOffset now)
    {
        DateTimeOffset last = from;
        while (schedule.Next(last, zone) is { } next && next <= now)
        {
            last = next;
        }

        return last;
    }
}
