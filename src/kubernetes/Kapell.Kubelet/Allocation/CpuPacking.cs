using Kapell.Kubelet.Model;

namespace Kapell.Kubelet.Allocation;

/// <summary>Chooses CPUs that are close in the topology, and keeps fragmentation low.</summary>
/// <remarks>Kubernetes: pkg/kubelet/cm/cpumanager takeByTopologyNUMAPacked</remarks>
internal static class CpuPacking
{
    /// <summary>
    /// Picks whole NUMA nodes and sockets, then whole cores, then single threads, preferring those with the fewest free CPUs.
    /// </summary>
    /// <returns>Fewer than <paramref name="count"/> when no more are free.</returns>
    public static List<LogicalCpu> Take(MachineTopology topology, IEnumerable<LogicalCpu> available, int count)
    {
        List<LogicalCpu> free = [.. available], taken = [];
        Func<LogicalCpu, (int, int)>[] units =
            [static c => (c.Node, 0), static c => (c.Socket, 0), static c => (c.Socket, c.Core), static c => (c.Id, 0)];
        foreach (Func<LogicalCpu, (int, int)> unit in units.OrderBy(u => topology.Cpus.DistinctBy(u).Count()))
        {
            ILookup<(int, int), LogicalCpu> whole = topology.Cpus.ToLookup(unit);
            foreach (IGrouping<(int, int), LogicalCpu> piece in Packed(free).GroupBy(unit).ToArray())
            {
                if (piece.Count() == whole[piece.Key].Count() && piece.Count() <= count - taken.Count)
                {
                    taken.AddRange(piece);
                    free.RemoveAll(piece.Contains);
                }
            }
        }

        return taken;
    }

    private static IEnumerable<LogicalCpu> Packed(List<LogicalCpu> free)
    {
        ILookup<int, LogicalCpu> nodes = free.ToLookup(static c => c.Node), sockets = free.ToLookup(static c => c.Socket);
        ILookup<(int, int), LogicalCpu> cores = free.ToLookup(static c => (c.Socket, c.Core));
        return free.OrderBy(c => (nodes[c.Node].Count(), c.Node, sockets[c.Socket].Count(), c.Socket, cores[(c.Socket, c.Core)].Count(),
            c.Core, c.Id));
    }
}
