using System.Text.Json;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.PodTopologySpread;

/// <summary>The default topology spread constraints, for pods that define none.</summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/podtopologyspread/plugin.go, common.go</remarks>
/// <param name="constraints">The constraints, without label selectors.</param>
/// <param name="relatives">Returns the selector of the pods that belong to the same workload as a pod.</param>
/// <param name="isSystem">True for upstream's system defaults, which also score nodes that lack one of the topology labels.</param>
internal sealed class SpreadDefaults(IReadOnlyList<JsonElement> constraints, Func<KubeObject, LabelSelector> relatives, bool isSystem)
{
    public static SpreadDefaults None { get; } = new([], static _ => LabelSelector.Nothing, isSystem: false);

    public bool IsSystem => isSystem;

    /// <summary>Upstream's system defaults: ScheduleAnyway with maxSkew 3 over nodes and 5 over zones.</summary>
    public static SpreadDefaults System(Func<KubeObject, LabelSelector> relatives) => new(
        [Soft("kubernetes.io/hostname", 3), Soft("topology.kubernetes.io/zone", 5)], relatives, isSystem: true);

    public IReadOnlyList<SpreadConstraint> For(KubeObject pod)
    {
        if (constraints.Count == 0)
        {
            return [];
        }

        LabelSelector pods = relatives(pod);
        return pods.IsNothing || pods.IsEverything ? [] : [.. constraints.Select(c => SpreadConstraint.For(c, pod, pods))];
    }

    private static JsonElement Soft(string key, long skew) =>
        new KubeObject(JsonBytes.Of(
            new global::System.Text.Json.Nodes.JsonObject { ["topologyKey"] = key, ["maxSkew"] = skew,
                ["whenUnsatisfiable"] = "ScheduleAnyway" })).Root;
}
