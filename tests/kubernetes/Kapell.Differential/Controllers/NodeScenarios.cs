using Kapell.Differential.Harness;
using static Kapell.Differential.Controllers.Phrases;

namespace Kapell.Differential.Controllers;

/// <summary>Scenarios for the node controllers and the scheduler.</summary>
internal static class NodeScenarios
{
    public static string[] Failures(Random random)
    {
        string Toleration() => Map(
            "operator: Exists, effect: NoExecute", random.Maybe("key: " + random.Pick("k", "node.kubernetes.io/not-ready")),
            random.Maybe($"tolerationSeconds: {random.Pick(0, 3600)}"));
        string Guest(int number) => $"create Pod/p{number} " + Pod([$"tolerations: [{Toleration()}, {Toleration()}]"]);
        string Condition(string type) => $"status Node/NS-0 {{conditions: [{{type: {type}, status: '{random.Pick("True", "False")}'}}]}}";

        return
        [
            Nodes(2), string.Join("; ", Enumerable.Range(0, 6).Select(Guest)), "start", random.Mishap(),
            "patch Node/NS-0 " + Spec("taints: [{key: k, effect: NoExecute, timeAdded: '2020-01-01T00:00:00Z'}]"),
            .. random.Walk(8, () =>
            [
                [Condition("Ready")], [Condition(random.Pick("Ready", "MemoryPressure", "DiskPressure", "NetworkUnavailable"))],
                ["patch Node/NS-0 " + Spec("unschedulable: " + random.Flag())], [Guest(random.Next(6, 99))], ["reap"],
            ]),
            "create Pod/nowhere " + Pod(place: "schedulerName: none", metadata: Hold), "delete Pod/nowhere",
        ];
    }

    /// <summary>Each pod asks for one node, so that the filters decide, and no tie of scores.</summary>
    public static string[] Placement(Random random)
    {
        string Term() => $"topologyKey: {random.Pick(Hostname, Zone)}, labelSelector: {{matchLabels: {{app: {random.Pick("a", "b")}}}}}";
        string Create(int number)
        {
            string rule = random.Pick("podAffinity", "podAntiAffinity");
            string spread = Map(Term(), "maxSkew: 1, whenUnsatisfiable: DoNotSchedule", random.Maybe("nodeAffinityPolicy: Ignore"),
                random.Maybe("nodeTaintsPolicy: Honor"), random.Maybe("minDomains: 3", 4));
            string?[] spec =
            [
                random.Maybe($"affinity: {{{rule}: {{requiredDuringSchedulingIgnoredDuringExecution: [{Map(Term())}]}}}}", 3),
                random.Maybe($"topologySpreadConstraints: [{spread}]", 3), random.Maybe("tolerations: [{key: k, operator: Exists}]"),
                random.Maybe("schedulingGates: [{name: wait}]", 8),
            ];
            string container = random.Pick(Cpu(300), Cpu(900), "ports: [{containerPort: 80, hostPort: 80}]");
            return $"create Pod/p{number} "
                + Pod(spec, $"nodeSelector: {{{Hostname}: NS-{random.Next(3)}}}", random.Pick("a", "b"), container);
        }

        // Waiting pods would race for the room that a later pod makes, so each is withdrawn.
        IEnumerable<string> attempts = Enumerable.Range(0, 14).Select(number => "withdraw; " + Create(number));
        return [Nodes(3, cpu: 2), "patch Node/NS-2 " + Spec("taints: [{key: k, effect: NoSchedule}]"), .. attempts];
    }

    public static string[] Preemption(Random random)
    {
        string Low(int number) => $"create Pod/low{number} " + Pod(
            [$"priorityClassName: NS-{random.Next(1, 4)}"], $"nodeName: NS-{number % 2}", random.Pick("a", "b"),
            Cpu(random.Pick(600, 750)));
        string[] High(int number) =>
        [
            $"withdraw; create Pod/high{number} "
                + Pod([$"priorityClassName: NS-{random.Next(2, 5)}"], Scheduled, "c", Cpu(random.Pick(800, 1500, 2200))),
            "reap", "start",
        ];

        return
        [
            Nodes(2, cpu: 3), string.Join("; ", Enumerable.Range(1, 4).Select(static n => $"create PriorityClass/NS-{n} {{value: {n}}}")),
            string.Join("; ", Enumerable.Range(0, 8).Select(Low)), "start",
            "create PodDisruptionBudget/a " + Spec(random.Pick(Selector, Selector, "selector: {}"), $"minAvailable: {random.Next(6)}"),
            .. Enumerable.Range(0, 3).SelectMany(High),
        ];
    }
}
