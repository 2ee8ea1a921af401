using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Cluster.Tests.Specs;

/// <summary>
/// Job behavior that the Kubernetes conformance suite has required since 1.24. Each pod exits with its completion index, so index 0
/// succeeds and the others fail.
/// </summary>
public sealed class JobSpecTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;

    [Fact]
    public async Task All_indexes_run_though_some_fail()
    {
        KubeObject job = await EndedAsync("limit-per-index", "completions: 3, parallelism: 3, backoffLimitPerIndex: 1");
        Assert.Equal(("0", "1,2"), (job.Status.Text("completedIndexes"), job.Status.Text("failedIndexes")));
        Assert.Equal((1, 4), (job.Status.Long("succeeded"), job.Status.Long("failed"))); // each failed index had two pods
        Assert.Equal("FailedIndexes", Condition(job, "Failed"));
    }

    [Fact]
    public async Task Too_many_failed_indexes_end_the_job()
    {
        KubeObject job = await EndedAsync("max-failed", "completions: 10, parallelism: 10, backoffLimitPerIndex: 0, maxFailedIndexes: 4");
        Assert.Equal("MaxFailedIndexesExceeded", Condition(job, "Failed"));
    }

    [Fact]
    public async Task A_FailIndex_rule_fails_an_index_without_a_retry()
    {
        KubeObject job = await EndedAsync("fail-index",
            "completions: 2, parallelism: 2, backoffLimitPerIndex: 5, podFailurePolicy: {rules: [{action: FailIndex, onExitCodes: "
                + "{operator: In, values: [1]}}]}");
        Assert.Equal(("0", "1", 1), (job.Status.Text("completedIndexes"), job.Status.Text("failedIndexes"), job.Status.Long("failed")));
    }

    [Fact]
    public async Task A_rule_fails_the_job_on_an_exit_code()
    {
        KubeObject job = await EndedAsync("fail-job",
            "completions: 2, parallelism: 2, podFailurePolicy: {rules: [{action: FailJob, onExitCodes: {operator: In, values: [1]}}]}");
        Assert.Equal("PodFailurePolicy", Condition(job, "Failed"));
    }

    [Theory]
    [InlineData("all", "completions: 1, parallelism: 1, successPolicy: {rules: [{succeededCount: 1}]}")]
    [InlineData("count", "completions: 3, parallelism: 3, successPolicy: {rules: [{succeededCount: 1}]}")]
    [InlineData("indexes", "completions: 3, parallelism: 3, successPolicy: {rules: [{succeededIndexes: '0'}]}")]
    public async Task A_success_policy_completes_the_job(string name, string spec)
    {
        // Index 0 ends at once, the others run for a thousand seconds and more.
        KubeObject job = await EndedAsync("success-" + name, spec, "sleep $(JOB_COMPLETION_INDEX)000");
        Assert.Equal(("SuccessPolicy", "SuccessPolicy", 0),
            (Condition(job, "SuccessCriteriaMet"), Condition(job, "Complete"), job.Status.Long("active")));
    }

    [Fact]
    public async Task An_evicted_pod_is_not_a_failure_when_the_failure_policy_ignores_it()
    {
        cluster.Rules.ForImage("stubborn", "stop=60s"); // the container is killed, so its exit code is not 0
        await CreateAsync("evicted",
            "completions: 1, parallelism: 1, backoffLimit: 0, podFailurePolicy: {rules: [{action: Ignore, onPodConditions: [{type: "
                + "DisruptionTarget}]}]}", "run", "stubborn");
        KubeObject pod = (await cluster.UntilListAsync(Resources.Pods, "evicted",
            p => p.Count == 1 && p[0].Status.Text("phase") == "Running")).Single();
        await cluster.Client.CreateAsync(Resources.Pods, pod.Key, new System.Text.Json.Nodes.JsonObject
        {
            ["apiVersion"] = "policy/v1", ["kind"] = "Eviction",
            ["metadata"] = new System.Text.Json.Nodes.JsonObject { ["name"] = pod.Name },
        }, RequestOptions.For("eviction"), None);
        await cluster.UntilListAsync(Resources.Pods, "evicted", p => p.Any(n => n.Uid != pod.Uid && n.Status.Text("phase") == "Running"));
        KubeObject? job = await cluster.UntilAsync(Resources.Jobs, "evicted", "j", j => j!.Status.Long("active") == 1);
        Assert.Equal((0, "", "evicted"), (job!.Status.Long("failed"), Condition(job, "Failed"), job.Namespace));
    }

    [Fact]
    public async Task Pods_of_an_indexed_job_know_their_index()
    {
        await CreateAsync("indexed", "completions: 2, parallelism: 2", "run");
        IReadOnlyList<KubeObject> pods = await cluster.UntilListAsync(Resources.Pods, "indexed", p => p.Count == 2);
        Assert.Equal(["0 0 j-0", "1 1 j-1"],
            pods.Select(p => $"{p.Annotations["batch.kubernetes.io/job-completion-index"]} "
                + $"{p.Labels["batch.kubernetes.io/job-completion-index"]} {p.Spec.Text("hostname")}").Order());
    }

    private async Task<KubeObject> EndedAsync(string ns, string spec, string script = "exit $(JOB_COMPLETION_INDEX)")
    {
        await CreateAsync(ns, spec, script);
        return (await cluster.UntilAsync(Resources.Jobs, ns, "j",
            j => Condition(j!, "Complete").Length + Condition(j!, "Failed").Length > 0))!;
    }

    private Task<KubeObject> CreateAsync(string ns, string spec, string script, string image = "busybox") =>
        cluster.CreateAsync(Resources.Jobs, ns, $$"""
        apiVersion: batch/v1
        kind: Job
        metadata: {name: j}
        spec: {completionMode: Indexed, {{spec}}, template: {spec: {restartPolicy: Never, terminationGracePeriodSeconds: 1, containers: [{name: a, image: {{image}}, command: [sh, -c, "{{script}}"]}]} } }
        """);

    /// <summary>Returns the reason of the job's condition of this type, if its status is True.</summary>
    private static string Condition(KubeObject job, string type) =>
        job.Status.Items("conditions")
            .FirstOrDefault(c => c.Text("type") == type
                && c.Text("status") == "True") is { ValueKind: System.Text.Json.JsonValueKind.Object } found
            ? found.Text("reason") : "";
}
