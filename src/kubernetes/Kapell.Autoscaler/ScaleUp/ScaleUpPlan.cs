using Kapell.Autoscaler.Groups;
using Kapell.Scheduler.Framework;

namespace Kapell.Autoscaler.ScaleUp;

/// <summary>A possible scale-up of one node group.</summary>
/// <param name="Nodes">The number of nodes to add.</param>
/// <param name="Pods">The pending pods that would fit on the new nodes.</param>
/// <param name="Waste">The unrequested fraction of the new CPU plus that of the new memory.</param>
internal sealed record ScaleUpOption(GroupState Group, int Nodes, IReadOnlyList<PodInfo> Pods, double Waste)
{
    /// <summary>Formats the option as upstream's events do.</summary>
    public override string ToString() => $"{{{Group.Id} {Group.Target}->{Group.Target + Nodes} (max: {Group.Group.MaxSize})}}";
}

/// <param name="Chosen">The scale-up to perform; null if no group can help.</param>
/// <param name="Waiting">The pods that no scale-up would make schedulable, with the reasons.</param>
internal sealed record ScaleUpPlan(ScaleUpOption? Chosen, IReadOnlyList<(PodInfo Pod, string Why)> Waiting);
