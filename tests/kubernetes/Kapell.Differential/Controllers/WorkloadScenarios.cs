using Kapell.Differential.Harness;
using static Kapell.Differential.Controllers.Phrases;

namespace Kapell.Differential.Controllers;

/// <summary>Scenarios for the controllers that make and delete pods.</summary>
internal static class WorkloadScenarios
{
    public static string[] Deployments(Random random)
    {
        string Strategy() => "strategy: " + random.Pick(
            "{type: Recreate, rollingUpdate: null}",
            $"{{type: RollingUpdate, rollingUpdate: {{maxSurge: {random.Pick("1", "30%", "100%")}, maxUnavailable: {random.Next(2)}}}}}",
            $"{{type: RollingUpdate, rollingUpdate: {{maxSurge: 0, maxUnavailable: {random.Pick("1", "50%")}}}}}");

        string[] spec = [Size(random), Strategy(), History(random), "template: " + Pod()];
        return [Node(0), .. Life(random, "Deployment", spec, () => [Size(random), Strategy(), "paused: " + random.Flag()])];
    }

    public static string[] Replicas(Random random)
    {
        string kind = random.Pick("ReplicaSet", "ReplicationController");
        string[] costs = ["-2", "-1", "1", "2"];
        random.Shuffle(costs);
        IEnumerable<string> orphans = costs.Select(static (cost, i) =>
            $"create Pod/p{i} " + Pod(metadata: $"annotations: {{controller.kubernetes.io/pod-deletion-cost: '{cost}'}}"));
        return
        [
            Node(0), string.Join("; ", orphans), "start",
            $"create {kind}/a " + Spec(kind == "ReplicaSet" ? Selector : null, Size(random), "template: " + Pod()),
            .. random.Walk(7, () => [["start"], ["reap"], [random.Mishap()], [$"patch {kind}/a " + Spec(Size(random))]]),
            .. Refused($"patch {kind}/a " + Spec("replicas: 7")), random.Delete(kind + "/a"), "reap",
        ];
    }

    public static string[] StatefulSets(Random random)
    {
        string Retention() => "persistentVolumeClaimRetentionPolicy: "
            + Map("whenDeleted: " + random.Pick("Retain", "Delete"), "whenScaled: " + random.Pick("Retain", "Delete"));

        // Since 1.34, the rolling update of a Parallel set has changed.
        bool isParallel = random.OneIn(2);
        string Strategy() => "updateStrategy: " + (isParallel ? "{type: OnDelete}" : $"{{rollingUpdate: {{partition: {random.Next(3)}}}}}");

        string?[] spec =
        [
            Size(random), Retention(), Strategy(), History(random), "serviceName: a", isParallel ? "podManagementPolicy: Parallel" : null,
            "template: " + Pod(), $"volumeClaimTemplates: [{{metadata: {{name: d}}, spec: {Map(Claim())}}}]",
        ];
        string[] Edits() => [Size(random), Retention(), Strategy(), $"ordinals: {{start: {random.Next(3)}}}"];
        return [Node(0), .. Life(random, "StatefulSet", spec, Edits)];
    }

    public static string[] DaemonSets(Random random)
    {
        // Upstream updates the nodes in a random order, so each strategy covers all nodes or none.
        string Strategy() => "updateStrategy: " + random.Pick(
            "{type: OnDelete}",
            "{type: RollingUpdate, rollingUpdate: {maxSurge: 100%, maxUnavailable: 0}}",
            "{type: RollingUpdate, rollingUpdate: {maxSurge: 0, maxUnavailable: 100%}}");

        string[] spec = [Strategy(), History(random), "template: " + Pod(place: Scheduled)];
        List<string> steps = [Nodes(2), .. Life(random, "DaemonSet", spec, () => [Strategy()])];
        steps.Insert(random.Next(3, 9), Node(2));
        steps.Insert(random.Next(3, 9), "patch Node/NS-1 " + Metadata("labels: {scene: null}"));
        return [.. steps];
    }

    public static string[] Jobs(Random random)
    {
        string?[] indexed =
        [
            "completionMode: Indexed", random.Maybe($"backoffLimitPerIndex: {random.Next(2)}"),
            random.Maybe($"successPolicy: {{rules: [{random.Pick("{succeededCount: 2}", "{succeededIndexes: '1'}")}]}}"),
        ];
        string cause =
            random.Pick("onExitCodes: {operator: In, values: [2]}", "onPodConditions: [{type: DisruptionTarget, status: 'True'}]");
        string?[] spec =
        [
            $"completions: {random.Next(2, 6)}", $"parallelism: {random.Next(1, 4)}", $"backoffLimit: {random.Next(1, 5)}",
            "podReplacementPolicy: Failed", "template: " + Pod(["restartPolicy: Never"]), .. random.OneIn(2) ? indexed : [],
            random.Maybe($"podFailurePolicy: {{rules: [{{action: {random.Pick("Ignore", "Count", "FailJob")}, {cause}}}]}}"),
        ];
        return
        [
            Node(0), .. Refused("create Job/a " + Spec(spec)), "start",
            .. random.Walk(7, () =>
            [
                ["start"], [$"report {random.AnyPod()} {{exitCode: 0}}"], [$"report {random.AnyPod()} {{exitCode: {random.Next(3)}}}"],
                ["evict " + random.AnyPod(), "reap"],
                ["patch Job/a " + Spec("suspend: true"), "reap", "patch Job/a " + Spec("suspend: false")],
            ]),
            "patch Job/a " + Spec("activeDeadlineSeconds: 1"), "reap", "patch Job/a " + Spec("ttlSecondsAfterFinished: 0"),
        ];
    }

    /// <summary>Each run is a missed one of a yearly schedule, so that no step waits for the clock.</summary>
    public static string[] CronJobs(Random random)
    {
        int minute = 0;
        string Run() => "patch CronJob/a " + Spec($"schedule: '{++minute} 0 1 1 *'")
            + "; patch CronJob/a " + Metadata($"labels: {{run: r{minute}}}"); // a new schedule alone causes no sync

        string spec = Spec(
            "schedule: '0 0 1 1 *'", "concurrencyPolicy: " + random.Pick("Allow", "Forbid", "Replace"),
            $"successfulJobsHistoryLimit: {random.Next(3)}", $"failedJobsHistoryLimit: {random.Next(2)}",
            "jobTemplate: " + Spec("backoffLimit: 0", "template: " + Pod(["restartPolicy: Never"])));
        return
        [
            Node(0), "create CronJob/a " + spec, "status CronJob/a {lastScheduleTime: '2020-06-01T00:00:00Z'}",
            .. random.Walk(7, () =>
            [
                [Run(), "reap"], [$"report {random.AnyPod()} {{exitCode: {random.Next(2)}}}"],
                [$"report {random.AnyPod()} {{exitCode: 0}}", Run()], ["patch CronJob/a " + Spec("suspend: " + random.Flag())],
            ]),
            "delete CronJob/a",
        ];
    }

    /// <summary>Upstream's side has no metrics, so only the bounds scale.</summary>
    public static string[] Autoscalers(Random random)
    {
        string Bounds() => $"minReplicas: {random.Next(1, 4)}, maxReplicas: {random.Next(3, 6)}";
        string Create(string name) =>
            $"create HorizontalPodAutoscaler/{name} " + Spec("scaleTargetRef: {apiVersion: apps/v1, kind: ReplicaSet, name: a}", Bounds());

        // The pods of a set that is out of bounds would race with the autoscaler, so none may be created.
        return
        [
            Node(0), "create Pod/p " + Pod(), Refusal, Create("a"),
            "create ReplicaSet/a " + Spec(Selector, Size(random), "template: " + Pod()),
            .. random.Walk(5, () => [["patch HorizontalPodAutoscaler/a " + Spec(Bounds())], ["patch ReplicaSet/a " + Spec(Size(random))]]),
            "patch ReplicaSet/a " + Spec("replicas: 3"), Create("b"), "delete Pod/p",
            "patch ReplicaSet/a " + Spec("replicas: 0"),
        ];
    }

    public static string[] Budgets(Random random)
    {
        string Limit()
        {
            string amount = random.Pick("0", "1", "2", "40%", "100%", "null");
            return random.Pick($"minAvailable: {amount}, maxUnavailable: null", $"minAvailable: null, maxUnavailable: {amount}")
                + ", unhealthyPodEvictionPolicy: " + random.Pick("AlwaysAllow", "IfHealthyBudget");
        }

        return
        [
            Node(0), "create ReplicaSet/a " + Spec(Selector, "replicas: 4", "template: " + Pod()), "start",
            "create PodDisruptionBudget/a " + Spec(Selector, Limit()),
            .. random.Walk(10, () =>
            [
                ["evict " + random.AnyPod()], [$"evict {random.AnyPod()} {{deleteOptions: {{gracePeriodSeconds: {random.Pick(0, 5)}}}}}"],
                ["reap; start"], [$"report {random.AnyPod()} {{ready: false}}"], ["patch PodDisruptionBudget/a " + Spec(Limit())],
                ["create Pod/bare " + Pod(), "start"],
            ]),
        ];
    }

    private static string Refusal => "create ResourceQuota/refusal " + Spec("hard: {pods: 0}");

    private static string Size(Random random) => $"replicas: {random.Next(1, 6)}";

    private static string History(Random random) => $"revisionHistoryLimit: {random.Pick(0, 1, 10)}";

    /// <summary>Performs a step while the API server refuses new pods.</summary>
    private static string[] Refused(string step) => [Refusal, step, "delete ResourceQuota/refusal"];

    /// <summary>A workload is created against refusals, rolled out, edited, hit by failures and deleted.</summary>
    private static string[] Life(Random random, string kind, string?[] spec, Func<string[]> edits)
    {
        string Update() =>
            $"patch {kind}/a " + Spec("template: " + Spec($"containers: [{{name: c, image: {random.Pick("v1", "v2", "v3", "bad")}}}]"));

        return
        [
            .. Refused($"create {kind}/a " + Spec([Selector, .. spec])), "start", "start",
            .. random.Walk(8, () =>
            [
                ["reap", "start"], [Update()], [Update(), "reap", "start"], [random.Mishap()],
                [$"patch {kind}/a " + Spec(random.Pick<string>(edits()))],
            ]),
            $"delete {kind}/a", "reap",
        ];
    }
}
