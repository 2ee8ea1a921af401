using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.FirstLight;

/// <summary>The workload controllers, through the life of each kind.</summary>
public sealed class WorkloadTests(LabCluster shared) : FirstLightTest(shared)
{
    private const string Revision = "controller-revision-hash";

    [Fact(Explicit = true)]
    public async Task A_daemon_set_rolls_by_each_strategy_and_back()
    {
        await CreateAsync("DaemonSet", "ds");
        await Kubectl.RolloutAsync("ds/ds");
        await Kubectl.RunAsync("set env ds/ds A=1");
        await Kubectl.RolloutAsync("ds/ds");
        await UntilOnlyPodAsync(HasVariables);
        await Kubectl.SaysAsync("^2 ", "rollout history ds/ds");
        await Kubectl.SaysAsync("rolled back", "rollout undo ds/ds");
        await Kubectl.RolloutAsync("ds/ds");
        KubeObject undone = await UntilOnlyPodAsync(static pod => !HasVariables(pod));

        await Api.PatchAsync(Resources.DaemonSets, "ds", "spec: {updateStrategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}}");
        await Kubectl.SaysAsync("restarted", "rollout restart ds/ds");
        await Kubectl.RolloutAsync("ds/ds");
        KubeObject surged = await UntilOnlyPodAsync(pod => pod.Uid != undone.Uid);

        await Api.PatchAsync(Resources.DaemonSets, "ds", "spec: {updateStrategy: {type: OnDelete, rollingUpdate: null}}");
        await Kubectl.RunAsync("set env ds/ds B=1");
        await Kubectl.UntilAsync("^ds +1 +1 +1 +0 +1 ", "get ds ds");
        Assert.False((await Api.GetAsync(Resources.Pods, surged.Name)).IsDeleting);
        await Api.DeleteAsync(Resources.Pods, surged.Name);
        await UntilOnlyPodAsync(HasVariables);
        await Kubectl.UntilAsync("^ds +1 +1 +1 +1 +1 ", "get ds ds");

        static bool HasVariables(KubeObject pod) => pod.Spec.Items("containers").Single().Has("env");
    }

    [Fact(Explicit = true)]
    public async Task A_stateful_set_starts_in_order_rolls_to_its_partition_and_shrinks_from_the_top()
    {
        await CreateAsync("StatefulSet", "db", "replicas: 3");
        await Kubectl.RolloutAsync("sts/db");
        IReadOnlyList<KubeObject> pods = await Api.ListAsync(Resources.Pods);
        Assert.Equal(["db-0", "db-1", "db-2"], pods.OrderBy(static p => p.Metadata.Text("creationTimestamp")).Select(static p => p.Name));

        await Api.PatchAsync(Resources.StatefulSets, "db", "spec: {updateStrategy: {rollingUpdate: {partition: 2}}}");
        await Kubectl.SaysAsync("restarted", "rollout restart sts/db");
        await Kubectl.RolloutAsync("sts/db");
        KubeObject set = await Api.UntilAsync(
            Resources.StatefulSets, "db", static db => db.Status.Long("currentReplicas") == 2 && db.Status.Long("updatedReplicas") == 1);
        string current = set.Status.Text("currentRevision");
        string update = set.Status.Text("updateRevision");
        Assert.NotEqual(current, update);
        Assert.Equal([current, current, update], (await Api.ListAsync(Resources.Pods)).Select(static pod => pod.Labels[Revision]));
        await Kubectl.SaysAsync("^2 ", "rollout history sts/db");

        await Kubectl.SaysAsync("scaled", "scale sts db --replicas=1");
        await UntilOnlyPodAsync(static pod => pod.Name == "db-0");
    }

    [Fact(Explicit = true)]
    public async Task A_disruption_budget_refuses_a_drain_until_it_is_lowered()
    {
        await CreateAsync("StatefulSet", "kept", "replicas: 2");
        await Kubectl.SaysAsync("created", "create pdb kept --selector app=kept --min-available 2");
        await Api.UntilAsync(Resources.PodDisruptionBudgets, "kept", static budget => budget.Status.Long("currentHealthy") == 2);
        await Kubectl.SaysAsync("^kept +2 +N/A +0 ", "get pdb kept");
        try
        {
            // The cordon only delays the pods of other tests.
            await Kubectl.UntilRefusesAsync(
                "Cannot evict pod as it would violate the pod's disruption budget", $"drain {Node} --pod-selector=app=kept --timeout=3s");
        }
        finally
        {
            await Cluster.PatchAsync(Resources.Nodes, Node, "spec: {unschedulable: false}");
        }

        await Api.PatchAsync(Resources.PodDisruptionBudgets, "kept", "spec: {minAvailable: 1}");
        await Api.UntilAsync(Resources.PodDisruptionBudgets, "kept", static budget => budget.Status.Long("disruptionsAllowed") == 1);
        KubeObject evicted = await Api.GetAsync(Resources.Pods, "kept-0");
        await Kubectl.PipeAsync(
            """{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "kept-0"}}""",
            $"create --raw /api/v1/namespaces/{Namespace}/pods/kept-0/eviction -f -");
        await Api.UntilAsync(Resources.Pods, "kept-0", pod => pod.Uid != evicted.Uid && pod.Is("Ready"));
    }

    [Fact(Explicit = true)]
    public async Task An_indexed_job_names_its_failed_index()
    {
        await CreateJobAsync(
            "completions: 4, parallelism: 4, completionMode: Indexed, backoffLimitPerIndex: 0", "[ $JOB_COMPLETION_INDEX != 2 ]");
        KubeObject job = await UntilJobAsync("Failed");
        Assert.Equal("FailedIndexes", job.Condition("Failed").Text("reason"));
        Assert.Equal(("0,1,3", "2"), (job.Status.Text("completedIndexes"), job.Status.Text("failedIndexes")));
    }

    [Fact(Explicit = true)]
    public async Task A_failure_policy_fails_a_job()
    {
        await CreateJobAsync(
            "podFailurePolicy: {rules: [{action: FailJob, onExitCodes: {containerName: main, operator: In, values: [42]}}]}", "exit 42");
        Assert.Matches(
            $@"^Container main for pod {Namespace}/job-\w+ failed with exit code 42 matching FailJob rule at index 0",
            (await UntilJobAsync("Failed")).Condition("Failed").Text("message"));
    }

    [Fact(Explicit = true)]
    public async Task A_success_policy_completes_a_job()
    {
        await CreateJobAsync(
            "completions: 3, parallelism: 3, completionMode: Indexed, successPolicy: {rules: [{succeededIndexes: '0'}]}",
            "[ $JOB_COMPLETION_INDEX = 0 ] || sleep 9999");
        Assert.Equal("SuccessPolicy", (await UntilJobAsync("Complete")).Condition("Complete").Text("reason"));
    }

    [Fact(Explicit = true)]
    public async Task A_suspended_job_is_resumed()
    {
        await CreateJobAsync("suspend: true", "date");
        await Kubectl.UntilAsync("^job +Suspended", "get jobs");
        Assert.Empty(await Api.ListAsync(Resources.Pods));
        await Api.PatchAsync(Resources.Jobs, "job", "spec: {suspend: false}");
        await UntilJobAsync("Complete");
        await Kubectl.UntilAsync("^job +Complete", "get jobs");
        await Kubectl.UntilAsync("Job resumed", "describe job job");
    }

    [Fact(Explicit = true)]
    public async Task A_job_ends_at_its_deadline_and_goes_after_its_time_to_live()
    {
        await CreateJobAsync("activeDeadlineSeconds: 2, ttlSecondsAfterFinished: 2", "sleep 9999");
        await Api.UntilEventAsync("job", "Job was active longer than specified deadline");
        await Api.UntilGoneAsync(Resources.Jobs, "job");
    }

    [Fact(Explicit = true)]
    public async Task A_cron_job_runs_under_the_name_of_its_minute()
    {
        await Api.CreateAsync("""
            apiVersion: batch/v1
            kind: CronJob
            metadata: {name: tick}
            spec:
              schedule: "* * * * *"
              timeZone: Europe/Berlin
              concurrencyPolicy: Forbid
              jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: a, image: busybox, command: [date]}]}}}}
            """);
        KubeObject cron = await Api.UntilAsync(Resources.CronJobs, "tick", static tick => tick.Status.Has("lastScheduleTime"));
        DateTimeOffset time = cron.Status.Get("lastScheduleTime").GetDateTimeOffset();
        Assert.Equal(0, time.Second);
        await Api.UntilAsync(Resources.Jobs, $"tick-{time.ToUnixTimeSeconds() / 60}", static job => job.Is("Complete"));
    }

    private Task CreateAsync(string kind, string name, string field = "") => Api.CreateAsync($$"""
        apiVersion: apps/v1
        kind: {{kind}}
        metadata: {name: {{name}} }
        spec:
          {{field}}
          selector: {matchLabels: {app: {{name}} } }
          template: {metadata: {labels: {app: {{name}} } }, spec: {terminationGracePeriodSeconds: 1, {{Nginx}} } }
        """);

    private Task CreateJobAsync(string fields, string command) => Api.CreateAsync($$"""
        apiVersion: batch/v1
        kind: Job
        metadata: {name: job}
        spec: { {{fields}}, template: {spec: {
          restartPolicy: Never, terminationGracePeriodSeconds: 1,
          containers: [{name: main, image: busybox, command: [sh, -c, '{{command}}']}]} } }
        """);

    private Task<KubeObject> UntilJobAsync(string condition) => Api.UntilAsync(Resources.Jobs, "job", job => job.Is(condition), condition);

    private async Task<KubeObject> UntilOnlyPodAsync(Func<KubeObject, bool> holds) =>
        (await Api.UntilListAsync(Resources.Pods, pods => pods is [var only] && only.Is("Ready") && holds(only)))[0];
}
