using Kapell.Control.Tests.Bench;
using Kapell.Controllers.CronJobs;
using Kapell.Controllers.Jobs;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Controllers;

/// <summary>Tests the Job and CronJob controllers.</summary>
public sealed class JobTests
{
    private const string Template = "{spec: {restartPolicy: Never, containers: [{name: a, image: a}]}}";

    [Theory]
    [Troubles]
    public void Jobs(Trouble trouble) =>
    Story.Tell(trouble, "jobs pods", [JobController.Create, OrphanPodController.Create, TtlAfterFinishedController.Create],
        static story => story
        .Then("a job wants three successes, two at a time",
            static c => c.Create($"{{apiVersion: batch/v1, kind: Job, metadata: {{name: sum}}, spec: {{completions: 3, parallelism: 2, "
                + $"backoffLimit: 2, ttlSecondsAfterFinished: 60, template: {Template}}}}}"))
        .Then("its pods run", static c => c.RunPods())
        .Then("one succeeds, one fails", static c => End(c, "Succeeded", "Failed"))
        .Then("the next ones run", static c => c.RunPods())
        .Then("it is suspended", static c => c.Change("jobs/sum", "{spec: {suspend: true}}"))
        .Then("its pods have ended", static c => c.RunPods())
        .Then("it goes on", static c => c.Change("jobs/sum", "{spec: {suspend: false}}"))
        .Then("and runs", static c => c.RunPods())
        .Then("all succeed", static c => End(c, "Succeeded", "Succeeded"))
        .Then("its time to live is over", TimeSpan.FromMinutes(2), static _ => { }));

    [Theory]
    [Troubles]
    public void Indexed_jobs(Trouble trouble) => Story.Tell(trouble, "jobs pods", [JobController.Create], static story => story
        .Then("a job of three indexes, each may fail once",
            static c => c.Create($"{{apiVersion: batch/v1, kind: Job, metadata: {{name: part}}, spec: {{completionMode: Indexed, "
                + $"completions: 3, parallelism: 3, backoffLimitPerIndex: 1, maxFailedIndexes: 2, template: {Template}}}}}"))
        .Then("its pods run", static c => c.RunPods())
        .Then("index 0 succeeds, 1 fails", static c => End(c, "Succeeded", "Failed"))
        .Then("the second try of index 1 runs", static c => c.RunPods())
        .Then("and fails, too", static c => End(c, "Failed"))
        .Then("index 2 succeeds", static c => End(c, "Succeeded")));

    [Theory]
    [Troubles]
    public void Failing_jobs(Trouble trouble) => Story.Tell(trouble, "jobs pods", [JobController.Create], static story => story
        .Then("a job that may fail once, one with a deadline, one with a policy", static c =>
        {
            c.Create($"{{apiVersion: batch/v1, kind: Job, metadata: {{name: once}}, spec: {{backoffLimit: 1, template: {Template}}}}}");
            c.Create($"{{apiVersion: batch/v1, kind: Job, metadata: {{name: soon}}, spec: {{activeDeadlineSeconds: 50, template: "
                + $"{Template}}}}}");
            c.Create($"{{apiVersion: batch/v1, kind: Job, metadata: {{name: strict}}, spec: {{podFailurePolicy: {{rules: [{{action: "
                + $"FailJob, onExitCodes: {{operator: In, values: [3]}}}}]}}, template: {Template}}}}}");
        })
        .Then("their pods run", static c => c.RunPods())
        .Then("one fails with code 3; a deadline passes", static c =>
        {
            foreach (KubeObject pod in c.List("pods").Where(static p => !p.Name.StartsWith("soon", StringComparison.Ordinal)))
            {
                End(c, pod, "Failed", 3);
            }
        })
        .Then("the second try runs", static c => c.RunPods())
        .Then("and fails", static c => End(c, "Failed")));

    [Theory]
    [Troubles]
    public void CronJobs(Trouble trouble) => Story.Tell(trouble, "cronjobs jobs", [CronJobController.Create], static story => story
        .Then("each five minutes, one at a time",
            static c => c.Create($"{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: tick}}, spec: {{schedule: '*/5 * * * *', "
                + $"concurrencyPolicy: Forbid, successfulJobsHistoryLimit: 1, jobTemplate: {{metadata: {{labels: {{a: b}}}}, spec: "
                + $"{{template: {Template}}}}}}}}}"))
        .Then("the first time", TimeSpan.FromMinutes(1), static _ => { })
        .Then("the next time comes while it runs", TimeSpan.FromMinutes(5), static _ => { })
        .Then("it ends", static c => Finish(c))
        .Then("the next one", TimeSpan.FromMinutes(5), static _ => { })
        .Then("ends: one old job is kept", static c => Finish(c))
        .Then("now jobs are replaced", TimeSpan.FromMinutes(10),
            static c => c.Change("cronjobs/tick", "{spec: {concurrencyPolicy: Replace}}"))
        .Then("it is suspended", TimeSpan.FromMinutes(5), static c => c.Change("cronjobs/tick", "{spec: {suspend: true}}")),
        chance: "MissingJob");

    private static void End(FakeCluster cluster, params string[] phases)
    {
        KubeObject[] running = [.. cluster.List("pods").Where(static p => p.Status.Text("phase") == "Running" && !p.IsDeleting)
            .OrderBy(static p => p.Name, StringComparer.Ordinal)];
        foreach ((KubeObject pod, string phase) in running.Zip(phases))
        {
            End(cluster, pod, phase, phase == "Failed" ? 1 : 0);
        }
    }

    private static void End(FakeCluster cluster, KubeObject pod, string phase, int code) => cluster.SetStatus("pods/" + pod.Name,
        $"{{phase: {phase}, containerStatuses: [{{name: a, image: a, imageID: a, ready: false, restartCount: 0, state: {{terminated: "
            + $"{{exitCode: {code}, finishedAt: '{cluster.Now}'}}}}}}]}}");

    private static void Finish(FakeCluster cluster)
    {
        foreach (KubeObject job in cluster.List("jobs").Where(static j => !j.Status.Has("conditions")))
        {
            cluster.SetStatus("jobs/" + job.Name, $"""
                startTime: '{cluster.Now}'
                completionTime: '{cluster.Now}'
                succeeded: 1
                conditions: [{Done("SuccessCriteriaMet")}, {Done("Complete")}]
                """);
        }

        string Done(string type) => $"{{type: {type}, status: 'True', lastTransitionTime: '{cluster.Now}'}}";
    }
}
