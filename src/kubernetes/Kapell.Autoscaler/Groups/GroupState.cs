using Kapell.Machinery;

namespace Kapell.Autoscaler.Groups;

/// <summary>The state of a node group in one round.</summary>
/// <param name="Target">The provider's target size, including nodes that have not registered yet.</param>
/// <param name="Nodes">The registered nodes.</param>
/// <param name="Template">The template for a new node; null if none is available.</param>
/// <param name="IsBackedOff">True if the group is in back-off after a failed scale-up.</param>
internal sealed record GroupState(INodeGroup Group, int Target, IReadOnlyList<KubeObject> Nodes, KubeObject? Template,
    ScaleDownSettings Settings, bool IsBackedOff)
{
    public string Id => Group.Id;

    /// <summary>The names of registered nodes that are not yet ready for pods.</summary>
    public IReadOnlySet<string> Starting { get; init; } = new HashSet<string>();

    /// <summary>The number of requested nodes that have not registered.</summary>
    public int Missing => Math.Max(0, Target - Nodes.Count);

    /// <summary>The number of nodes that will soon accept pods: unregistered or still starting.</summary>
    public int Upcoming => Missing + Starting.Count;
}
