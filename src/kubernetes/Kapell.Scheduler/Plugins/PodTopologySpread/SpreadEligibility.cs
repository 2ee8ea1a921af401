using Kapell.Scheduler.Framework;
using Kapell.Scheduler.Plugins.NodeAffinity;
using Kapell.Scheduler.Plugins.TaintToleration;

namespace Kapell.Scheduler.Plugins.PodTopologySpread;

/// <summary>Decides which nodes are included when the skew of a spread constraint is computed.</summary>
internal sealed class SpreadEligibility(NodeAffinityPlugin affinity, TaintTolerationPlugin taints)
{
    public static bool HasAll(NodeInfo node, SpreadConstraint[] constraints)
    {
        foreach (SpreadConstraint constraint in constraints)
        {
            if (node.Place(constraint.TopologyKey) is null)
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>True if every node with the topology label is eligible, because no affinity or taint policy narrows the set.</summary>
    public static bool IsAnyNode(PodInfo pod, SpreadConstraint constraint) =>
        !constraint.HonorsTaints && (!constraint.HonorsAffinity || (pod.NodeSelector.Count == 0 && pod.RequiredNodeTerms is null));

    public bool Counts(PodInfo pod, SpreadConstraint constraint, NodeInfo node) =>
        (!constraint.HonorsAffinity || affinity.Filter(pod, node).IsFit) && (!constraint.HonorsTaints || taints.Filter(pod, node).IsFit);
}
