using Kapell.Machinery;

namespace Kapell.Scheduler.Framework;

/// <summary>
/// A cluster event that may make an unschedulable pod schedulable. At most one property is set; none means that the change is unknown.
/// </summary>
public sealed record ClusterChange
{
    private const string Devices = "resource.k8s.io";

    /// <summary>A node that is new, or whose labels, taints or resources have changed.</summary>
    public NodeInfo? Node { get; init; }

    /// <summary>A pod that was scheduled to a node, or the new state of a scheduled pod that changed.</summary>
    public PodInfo? Placed { get; init; }

    /// <summary>A pod that left its node, or the previous state of a scheduled pod that changed.</summary>
    public PodInfo? Gone { get; init; }

    /// <summary>The resource of any other changed object that plugins read, such as a volume or a claim.</summary>
    public GroupVersionResource? Resource { get; init; }

    /// <summary>True if an object of the API group resource.k8s.io changed.</summary>
    public bool IsAboutDevices => Resource is { Group: Devices };

    /// <summary>True if a storage object changed, such as a volume, claim or storage class.</summary>
    public bool IsAboutVolumes => Resource is { Group: not Devices };

    /// <summary>True if the kind of change is unknown, so every unschedulable pod is retried.</summary>
    public bool IsUnknown => Node is null && Placed is null && Gone is null && Resource is null;

    /// <summary>
    /// True if the changed node now passes the filter. Valid only for filters that depend on nothing but the pod and the node.
    /// </summary>
    public bool MakesFit(IFilterPlugin filter, PodInfo pod) => Node is { Node: not null } node && filter.Filter(pod, node).IsFit;
}
