using Kapell.Controllers.CronJobs;
using Kapell.Core.Schedules;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Controllers;

public sealed class CronTests
{
    [Fact]
    public void Of_missed_times_only_the_newest_is_due()
    {
        DateTimeOffset now = DateTimeOffset.Parse("2026-01-01T10:00:30Z");
        DueTime due = CronJobPlan.Due(Cron(), CronSchedule.Parse("* * * * *"), Zone.Utc, now);
        Assert.Equal(DateTimeOffset.Parse("2026-01-01T10:00:00Z"), due.At);
        Assert.True(due.ManyMissed);
    }

    [Fact]
    public void Nothing_is_due_before_the_first_time() =>
        Assert.Null(CronJobPlan.Due(Cron(), CronSchedule.Parse("0 5 * * *"), Zone.Utc, DateTimeOffset.Parse("2026-01-01T04:59:59Z")).At);

    [Fact]
    public void Times_before_the_starting_deadline_are_skipped()
    {
        DateTimeOffset now = DateTimeOffset.Parse("2026-01-01T05:02:00Z");
        Assert.Null(CronJobPlan.Due(Cron("\"startingDeadlineSeconds\":60"), CronSchedule.Parse("0 5 * * *"), Zone.Utc, now).At);
        Assert.NotNull(CronJobPlan.Due(Cron("\"startingDeadlineSeconds\":180"), CronSchedule.Parse("0 5 * * *"), Zone.Utc, now).At);
    }

    [Theory]
    [InlineData("00:50", "01:00")]
    [InlineData("01:10", "02:00")]
    public void A_controller_that_starts_within_an_interval_waits_only_for_its_rest(string started, string expected)
    {
        (DateTimeOffset now, CronSchedule hourly) = (DateTimeOffset.Parse($"2026-01-01T{started}:00Z"), CronSchedule.Parse("@every 1h"));
        DueTime due = CronJobPlan.Due(Cron(), hourly, Zone.Utc, now);
        Assert.Equal(DateTimeOffset.Parse($"2026-01-01T{expected}:00Z"), CronJobPlan.Upcoming(Cron(), due, hourly, Zone.Utc, now));
    }

    [Fact]
    public void A_job_is_named_after_its_minute() =>
        Assert.Equal("c-29454300", CronJobPlan.JobName(Cron(), DateTimeOffset.Parse("2026-01-01T09:00:00Z")));

    [Fact]
    public void The_oldest_finished_jobs_beyond_the_history_limits_are_deleted()
    {
        KubeObject[] jobs = [Job("a", 1, "Complete"), Job("b", 2, "Complete"), Job("c", 3, "Failed"), Job("d", 4, "Failed"),
            Job("e", 5, "")];
        IEnumerable<string> Surplus(string now) =>
            CronJobPlan.Surplus(Cron("\"successfulJobsHistoryLimit\":1"), jobs, DateTimeOffset.Parse(now)).Select(j => j.Name);
        Assert.Equal(["a", "c"], Surplus("2026-01-01T01:00:00Z"));
        Assert.Equal(["a", "d"], Surplus("2025-12-31T23:53:30Z")); // d began under a clock that was ahead
    }

    private static KubeObject Cron(string spec = "") => Doc.Of($$$"""
        {"apiVersion":"batch/v1","kind":"CronJob","metadata":{"name":"c","namespace":"default","uid":"c","creationTimestamp":"2026-01-01T00:00:00Z"},"spec":{ {{{spec}}} },"status":{}}
        """);

    private static KubeObject Job(string name, int started, string end) => Doc.Of($$$"""
        {"apiVersion":"batch/v1","kind":"Job","metadata":{"name":"{{{name}}}","namespace":"default","uid":"{{{name}}}"},"spec":{},
         "status":{"startTime":"2026-01-01T00:0{{{started}}}:00Z","conditions":[{"type":"{{{end}}}","status":"True"}]}}
        """);
}
