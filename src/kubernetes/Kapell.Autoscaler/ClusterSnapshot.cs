using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Autoscaler;

/// <summary>
/// The objects from which one round decides. If a round read the nodes twice, a node that became ready in between would count neither as
/// capacity nor as upcoming, and be ordered again.
/// </summary>
internal sealed record ClusterSnapshot(
    IReadOnlyList<KubeObject> Pods, IReadOnlyList<KubeObject> Nodes, IReadOnlyList<KubeObject> DaemonSets,
    IReadOnlyList<KubeObject> Budgets)
{
    /// <summary>The pending pods that a scheduler has marked Unschedulable.</summary>
    public IReadOnlyList<PodInfo> Unschedulable { get; } =
    [
        .. Pods.Where(static p => p.Spec.Text("nodeName").Length == 0 && !p.IsDeleting && p.Status.Items("conditions").Any(static c =>
            c.Text("type") == "PodScheduled" && c.Text("status") == "False" && c.Text("reason") == "Unschedulable"))
            .Select(static p => new PodInfo(p)),
    ];
}
