using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Cluster.Tests;

/// <summary>Tests a cluster over days and years. The tests share one clock, so each continues from the previous test's time.</summary>
public sealed class TimeTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private const string Template =
        "template: {spec: {restartPolicy: Never, containers: [{name: a, image: busybox, command: [\"true\"]}]}}";

    [Fact]
    public async Task A_cron_job_that_runs_once_a_year_runs_once_a_year()
    {
        // The next scheduled time is always beyond the maximum delay of a .NET timer.
        DateTimeOffset next = cluster.Clock.GetUtcNow().AddDays(-2);
        await cluster.CreateAsync(Resources.CronJobs, "yearly", $$"""
            apiVersion: batch/v1
            kind: CronJob
            metadata: {name: once}
            spec:
              schedule: "0 6 {{next.Day}} {{next.Month}} *"
              timeZone: Europe/Berlin
              jobTemplate:
                spec:
                  {{Template}}
            """);
        for (int year = 1; year <= 2; year++)
        {
            await cluster.JumpAsync(TimeSpan.FromDays(365.25));
            KubeObject? cron = await cluster.UntilAsync(Resources.CronJobs, "yearly", "once",
                c => c!.Status.Text("lastSuccessfulTime").Length > 0
                && KubeTime.TryParse(c.Status.Text("lastScheduleTime"), out DateTimeOffset last) && last.Year == next.AddYears(year).Year);
            Assert.StartsWith(next.AddYears(year).ToString("yyyy-MM-dd'T'"), cron!.Status.Text("lastScheduleTime"),
                StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Waits_of_sixty_days_end_after_sixty_days()
    {
        await cluster.CreateAsync(Resources.Jobs, "sixty", $$"""
            apiVersion: batch/v1
            kind: Job
            metadata: {name: done}
            spec: {ttlSecondsAfterFinished: 5184000, {{Template}} }
            """);
        await cluster.CreateAsync(Resources.Jobs, "sixty", """
            apiVersion: batch/v1
            kind: Job
            metadata: {name: endless}
            spec: {activeDeadlineSeconds: 5184000, template: {spec: {restartPolicy: Never, containers: [{name: a, image: busybox}]}}}
            """);
        await cluster.CreateAsync(Resources.Deployments, "sixty", """
            apiVersion: apps/v1
            kind: Deployment
            metadata: {name: slow}
            spec:
              minReadySeconds: 5184000
              progressDeadlineSeconds: 5184001
              selector: {matchLabels: {app: slow}}
              template: {metadata: {labels: {app: slow}}, spec: {containers: [{name: a, image: web}]}}
            """);
        await cluster.UntilAsync(Resources.Jobs, "sixty", "done", j => Has(j!, "Complete"));
        await cluster.UntilAsync(Resources.Jobs, "sixty", "endless", j => j!.Status.Long("ready") == 1);
        await cluster.UntilAsync(Resources.Deployments, "sixty", "slow", d => d!.Status.Long("readyReplicas") == 1);
        await cluster.JumpAsync(TimeSpan.FromDays(59));
        Assert.NotNull(await cluster.UntilAsync(Resources.Jobs, "sixty", "done", j => j is not null));
        Assert.Equal(0, (await cluster.UntilAsync(Resources.Deployments, "sixty", "slow", d => d is not null))!.Status.Long(
            "availableReplicas"));
        await cluster.JumpAsync(TimeSpan.FromDays(1.1));
        await cluster.UntilAsync(Resources.Jobs, "sixty", "done", j => j is null);
        KubeObject? ended = await cluster.UntilAsync(Resources.Jobs, "sixty", "endless", j => Has(j!, "Failed"));
        Assert.Contains(ended!.Status.Items("conditions"), c => c.Text("reason") == "DeadlineExceeded");
        await cluster.UntilAsync(Resources.Deployments, "sixty", "slow", d => d!.Status.Long("availableReplicas") == 1);
    }

    [Fact]
    public async Task After_three_years_certificates_are_new_and_pods_still_start()
    {
        await cluster.CreateAsync(Resources.Pods, "years",
            "{apiVersion: v1, kind: Pod, metadata: {name: old}, spec: {containers: [{name: a, image: web}]}}");
        KubeObject? old = await cluster.UntilAsync(Resources.Pods, "years", "old", p => p!.Status.Text("phase") == "Running");
        DateTime before = cluster.ServerCertificate().NotAfter;
        await cluster.JumpAsync(TimeSpan.FromDays(3 * 365));
        await cluster.UntilAsync("the API server's certificate", () => Task.FromResult(cluster.ServerCertificate())!,
            c => c!.NotAfter > before.AddDays(2 * 365));
        await cluster.UntilAsync(Resources.Nodes, "", "node-1",
            n => n!.Status.Items("conditions").Any(c => c.Text("type") == "Ready" && c.Text("status") == "True"
            && KubeTime.TryParse(c.Text("lastHeartbeatTime"), out DateTimeOffset beat)
            && beat > cluster.Clock.GetUtcNow().AddMinutes(-10)));
        Assert.Matches("certificates renewed: .*etcd-server \\(expired on ", cluster.Said);
        await cluster.CreateAsync(Resources.Pods, "years",
            "{apiVersion: v1, kind: Pod, metadata: {name: new}, spec: {containers: [{name: a, image: web}]}}");
        await cluster.UntilAsync(Resources.Pods, "years", "new", p => p!.Status.Text("phase") == "Running");
        KubeObject? same = await cluster.UntilAsync(Resources.Pods, "years", "old", p => p!.Status.Text("phase") == "Running");
        Assert.Equal(old!.Uid, same!.Uid);
    }

    [Fact]
    public async Task Jumps_in_the_middle_of_renewals_leave_the_controllers_working()
    {
        // Each jump expires the controllers' tokens, and the longer ones all certificates. The next jump does not wait for the renewal.
        foreach (int days in (int[])[400, 400, 1, 1, 1])
        {
            await cluster.JumpAsync(TimeSpan.FromDays(days));
        }

        await cluster.CreateAsync(Resources.Jobs, "jumps", $$"""
            apiVersion: batch/v1
            kind: Job
            metadata: {name: after}
            spec: { {{Template}} }
            """);
        await cluster.UntilAsync(Resources.Jobs, "jumps", "after", j => Has(j!, "Complete"));
    }

    private static bool Has(KubeObject job, string condition) =>
        job.Status.Items("conditions").Any(c => c.Text("type") == condition && c.Text("status") == "True");
}
