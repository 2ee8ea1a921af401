using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Groups;

/// <summary>
/// The queueing hint for pods that wait for their PodGroup or for more of its pods. No change of nodes or other pods helps them; they are
/// retried when the group or its members change.
/// </summary>
internal sealed class GroupHint : IFilterPlugin
{
    public static readonly IReadOnlyCollection<IFilterPlugin> Only = [new GroupHint()];

    public string Name => "GangScheduling";

    public FilterResult Filter(PodInfo pod, NodeInfo node) => FilterResult.Fits;

    public bool MayHelp(PodInfo pod, ClusterChange change) => false;
}
