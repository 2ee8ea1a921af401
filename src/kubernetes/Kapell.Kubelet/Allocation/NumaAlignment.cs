namespace Kapell.Kubelet.Allocation;

/// <summary>A request for one resource that should be satisfied from as few NUMA nodes as possible.</summary>
/// <param name="Free">Returns the free amount on a set of NUMA nodes.</param>
/// <param name="Total">Returns the total amount on a set of NUMA nodes.</param>
internal sealed record NumaDemand(decimal Wanted, Func<int[], decimal> Free, Func<int[], decimal> Total);

/// <summary>The topology manager's choice of NUMA nodes, as a pure function.</summary>
/// <remarks>Kubernetes: pkg/kubelet/cm/topologymanager</remarks>
internal static class NumaAlignment
{
    /// <summary>All non-empty subsets of the NUMA nodes, ordered by size and then by lowest node numbers.</summary>
    public static int[][] Sets(IEnumerable<int> nodes)
    {
        int[] all = [.. nodes.Order()];
        return [.. Enumerable.Range(1, (1 << all.Length) - 1).Select(bits => all.Where((_, i) => (bits >> i & 1) == 1).ToArray())
            .OrderBy(static set => set.Length)];
    }

    /// <summary>
    /// Chooses the smallest set of NUMA nodes that satisfies all demands. The set is "preferred" if no demand would fit on fewer nodes,
    /// even on an empty machine.
    /// </summary>
    /// <returns>The NUMA nodes to allocate from; null for no affinity.</returns>
    /// <exception cref="AllocationException">The topology policy rejects the best available set.</exception>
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
