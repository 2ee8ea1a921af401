namespace Kapell.Bench.Scheduling;

/// <summary>The definitions of all scheduler workloads.</summary>
internal static class Workloads
{
    private const string Host = "kubernetes.io/hostname";
    private const string Zone = "topology.kubernetes.io/zone";
    private static readonly NodeShape OneZone = new() { Zones = ["zone1"] };
    private static readonly NodeShape ThreeZones = new() { Zones = ["moon-1", "moon-2", "moon-3"] };
    private static readonly PodShape Near = new("color=blue", Spec: Required("podAffinity", "blue", Zone));
    private static readonly PodShape Apart = new("color=green", Spec: Required("podAntiAffinity", "green", Host));
    private static readonly PodShape LikesNear = new("color=red", Spec: Preferred("podAffinity", "red"));
    private static readonly PodShape LikesApart = new("color=yellow", Spec: Preferred("podAntiAffinity", "yellow"));
    private static readonly PodShape WithSecret = new(Spec: """{"volumes":[{"name":"secret","secret":{"secretName":"secret"}}]}""");
    private static readonly PodShape WithVolume = new() { HasVolume = true };
    private static readonly PodShape InZone = new(Spec: NodeTerm("matchExpressions", Zone, "\"zone1\",\"zone2\""));

    public static IReadOnlyList<Workload> All { get; } =
    [
        new("SchedulingBasic", PodShape.Plain),
        new("SchedulingPodAntiAffinity", Apart) { Before = [new(Apart, 0.2)], RoomPerNode = 0.8 },
        new("SchedulingSecrets", WithSecret) { Before = [new(WithSecret, 1)] },
        new("SchedulingCSIPVs", WithVolume) { Before = [new(WithVolume, 1)], Nodes = new NodeShape { Volumes = 39 } },
        new("SchedulingPodAffinity", Near) { Before = [new(Near, 1)], Nodes = OneZone },
        new("SchedulingPreferredPodAffinity", LikesNear) { Before = [new(LikesNear, 1)] },
        new("SchedulingPreferredPodAntiAffinity", LikesApart) { Before = [new(LikesApart, 1)] },
        new("SchedulingNodeAffinity", InZone) { Before = [new(InZone, 1)], Nodes = OneZone },
        new("TopologySpreading", Spread("DoNotSchedule")) { Nodes = ThreeZones },
        new("PreferredTopologySpreading", Spread("ScheduleAnyway")) { Nodes = ThreeZones },
        new("SchedulingWithNodeInclusionPolicy", new PodShape("foo=bar", Spec: """
            {"topologySpreadConstraints":[{"maxSkew":1,"topologyKey":"kubernetes.io/hostname","whenUnsatisfiable":"DoNotSchedule",
              "nodeAffinityPolicy":"Honor","nodeTaintsPolicy":"Honor","labelSelector":{"matchLabels":{"foo":"bar"}}}]}
            """)) { Before = [], Nodes = new NodeShape { TaintedOfFive = 4 }, RoomPerNode = 1 },
        new("MixedSchedulingBasePod", PodShape.Plain)
        {
            Before = [new(PodShape.Plain, 0.4), new(Near, 0.4), new(Apart, 0.4), new(LikesNear, 0.4), new(LikesApart, 0.4)],
            Nodes = OneZone,
        },
        new("PreemptionBasic", new PodShape(Cpu: "3", Spec: """{"priority":10}"""))
        {
            Before = [new(new PodShape(Cpu: "900m", Spec: """{"terminationGracePeriodSeconds":0}"""), 4)], RoomPerNode = 1,
        },
        new("Unschedulable", PodShape.Plain) { Before = [new(PodShape.Plain, 0.02)], Meanwhile = Disturbance.HopelessPods },
        new("SchedulingWithMixedChurn", PodShape.Plain) { Before = [], Meanwhile = Disturbance.Churn },
        new("SchedulingDaemonset", new PodShape(Cpu: "", Spec: NodeTerm("matchFields", "metadata.name", $"\"{NodeShape.NameOf(0)}\"")))
        {
            Before = [], Nodes = new NodeShape { Pods = "90000" },
        },
        new("SchedulingWhileGated", new PodShape(Cpu: ""))
        {
            Before = [new(new PodShape(Spec: """{"schedulingGates":[{"name":"example.com/wait"}]}"""), 10, GetNodes: false),
                new(PodShape.Plain, 2)],
            Meanwhile = Disturbance.Deletions,
        },
    ];

    private static string Term(string color, string key) =>
        $$"""{"labelSelector":{"matchLabels":{"color":"{{color}}"} },"topologyKey":"{{key}}","namespaces":["{{SchedulingRun.Before}}","{{SchedulingRun.Measured}}"]}""";

    private static string Required(string kind, string color, string key) =>
        $$"""{"affinity":{"{{kind}}":{"requiredDuringSchedulingIgnoredDuringExecution":[{{Term(color, key)}}]} } }""";

    private static string Preferred(string kind, string color) =>
        $$"""{"affinity":{"{{kind}}":{"preferredDuringSchedulingIgnoredDuringExecution":[{"weight":1,"podAffinityTerm":{{Term(color, Host)}}}]} } }""";

    private static string NodeTerm(string by, string key, string values) => $$"""
        {"affinity":{"nodeAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":{"nodeSelectorTerms":[
          {"{{by}}":[{"key":"{{key}}","operator":"In","values":[{{values}}]}]}]} } } }
        """;

    private static PodShape Spread(string otherwise) => new("color=blue", Spec: $$"""
        {"topologySpreadConstraints":[{"maxSkew":5,"topologyKey":"{{Zone}}","whenUnsatisfiable":"{{otherwise}}","labelSelector":{"matchLabels":{"color":"blue"} } }]}
        """);
}
