namespace Kapell.Scheduler.Configuration;

/// <summary>A built-in plugin: its upstream name, default weight and extension points.</summary>
internal sealed record KnownPlugin(string Name, int Weight, params IReadOnlyList<string> Points)
{
    /// <summary>All extension points, in the order in which they run.</summary>
    public static readonly IReadOnlyList<string> AllPoints =
        ["preEnqueue", "queueSort", "preFilter", "filter", "postFilter", "preScore", "score", "reserve", "permit", "preBind", "bind",
            "postBind", "placementGenerate", "placementScore", "podGroupPostFilter"];

    /// <summary>All plugins, in upstream's default order and with its default weights.</summary>
    /// <remarks>Kubernetes: pkg/scheduler/apis/config/v1/default_plugins.go</remarks>
    public static readonly IReadOnlyList<KnownPlugin> All =
    [
        new("SchedulingGates", 0, "preEnqueue"),
        new("PrioritySort", 0, "queueSort"),
        new("NodeUnschedulable", 0, "filter"),
        new("NodeName", 0, "filter"),
        new("TaintToleration", 3, "filter", "preScore", "score"),
        new("NodeAffinity", 2, "preFilter", "filter", "preScore", "score"),
        new("NodePorts", 0, "preFilter", "filter"),
        new("NodeResourcesFit", 1, "preFilter", "filter", "preScore", "score"),
        new("VolumeRestrictions", 0, "preFilter", "filter"),
        new("NodeVolumeLimits", 0, "preFilter", "filter"),
        new("VolumeBinding", 0, "preFilter", "filter", "reserve", "preBind"),
        new("VolumeZone", 0, "preFilter", "filter"),
        new("PodTopologySpread", 2, "preFilter", "filter", "preScore", "score"),
        new("InterPodAffinity", 2, "preFilter", "filter", "preScore", "score"),
        new("DynamicResources", 2, "preFilter", "filter", "score", "reserve", "preBind"),
        new("DefaultPreemption", 0, "postFilter", "podGroupPostFilter"),
        new("NodeResourcesBalancedAllocation", 1, "preScore", "score"),
        new("ImageLocality", 1, "score"),
        new("DefaultBinder", 0, "bind"),
        new("NodeDeclaredFeatures", 0, "preFilter", "filter"),
        new("GangScheduling", 0, "preEnqueue", "permit"),
    ];

    public static KnownPlugin? Find(string name) => All.FirstOrDefault(p => p.Name == name);
}
