namespace Kapell.Kubelet.Allocation;

/// <summary>An amount of one resource that should come from few NUMA nodes.</summary>
/// <param name="Free">What is free on a set of nodes.</param>
/// <param name="Total">What a set of nodes has when nothing is taken.</param>
internal sealed record NumaDemand(decimal Wanted, Func<int[], decimal> Free, Func<int[], decimal> Total);

/// <summary>The topology manager's decision. A function of its arguments. // Kubernetes: pkg/kubelet/cm/topologymanager</summary>
internal static class NumaAlignment
{
    /// <summary>All sets of the nodes: the smallest first, and among those the one with the lowest numbers.</summary>
    public static int[][] Sets(IEnumerable<int> nodes)
    {
        int[] all = [.. nodes.Order()];
        return [.. Enumerable.Range(1, (1 << all.Length) - 1).Select(bits => all.Where((_, i) => (bits >> i & 1) == 1).ToArray())
            .OrderBy(static set => set.Length)];
    }

    /// <summary>A set is preferred when no demand could do with fewer nodes, not even on an empty machine.</summary>
    /// <returns>The nodes to take resources from; null when any will do.</returns>
    /// <exception cref="AllocationException">The policy refuses the best set there is.</exception>
    public static int[]? Choose(string policy, IEnumerable<int> nodes, IReadOnlyList<NumaDemand> demands)
    {
        if (policy == "none" || demands.Count == 0)
        {
            return null;
        }

        int[][] sets = Sets(nodes);
        int[]? best = Array.Find(sets, set => demands.All(d => d.Free(set) >= d.Wanted));
        bool isPreferred = best is not null && demands.All(d => Array.Find(sets, set => d.Total(set) >= d.Wanted)?.Length == best.Length);
        return policy == "best-effort" || (isPreferred && (policy == "restricted" || best!.Length == 1)) ? best
            : throw new AllocationException("TopologyAffinityError", "Resources cannot be allocated with Topology locality");
    }
}
