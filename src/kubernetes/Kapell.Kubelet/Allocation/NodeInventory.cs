using Kapell.Kubelet.Model;

namespace Kapell.Kubelet.Allocation;

/// <summary>The CPUs and memory that the static CPU and memory manager policies can allocate.</summary>
internal sealed class NodeInventory
{
    private readonly HashSet<int> _reserved;

    /// <exception cref="KubeletStartException">The settings do not fit the machine.</exception>
    public NodeInventory(AllocationSettings settings, MachineTopology topology)
    {
        (Settings, Topology) = (settings, topology);
        _reserved = settings.ReservedCpus.Count > 0 ? [.. settings.ReservedCpus]
            : [.. CpuPacking.Take(topology, topology.Cpus, settings.ReservedCpuCount).Select(static c => c.Id)];
        string cpus = CpuList.Format(topology.Cpus.Select(static c => c.Id));
        Require(_reserved.All(id => topology.Cpus.Any(c => c.Id == id)),
            $"--reserved-cpus names CPUs that are not among this machine's {cpus}");
        Require(!settings.StaticCpus || _reserved.Count < topology.Cpus.Count,
            $"all CPUs ({cpus}) are reserved: reserve fewer, or set --cpu-manager-policy=none");
        Require(settings.ReservedMemory.Keys.All(topology.Memory.ContainsKey),
            $"--reserved-memory names NUMA nodes that are not among this machine's {CpuList.Format(topology.Memory.Keys)}");
        Require((settings.TopologyPolicy == "none" && !settings.StaticMemory) || topology.Memory.Count <= settings.NumaNodesMax,
            $"this machine has {topology.Memory.Count} NUMA nodes: raise max-allowable-numa-nodes in --topology-manager-policy-options");
    }

    public AllocationSettings Settings { get; }

    public MachineTopology Topology { get; }

    /// <summary>The CPUs still available for exclusive allocation.</summary>
    public IEnumerable<LogicalCpu> FreeCpus(IEnumerable<ContainerShare> held)
    {
        HashSet<int> taken = [.. _reserved, .. held.SelectMany(static s => s.Cpus)];
        return Settings.WholeCoresOnly
            ? Topology.Cpus.GroupBy(static c => (c.Socket, c.Core)).Where(core => !core.Any(c => taken.Contains(c.Id)))
                .SelectMany(static c => c)
            : Topology.Cpus.Where(c => !taken.Contains(c.Id));
    }

    /// <summary>The shared pool: the CPUs of all containers without exclusive CPUs.</summary>
    public IEnumerable<int> SharedCpus(IEnumerable<ContainerShare> held) => Topology.Cpus.Select(static c => c.Id)
        .Except(held.SelectMany(static s => s.Cpus)).Except(Settings.StrictReservation ? _reserved : []);

    public decimal Memory(int[] nodes) => nodes.Sum(n => Topology.Memory[n] - Settings.ReservedMemory.GetValueOrDefault(n));

    /// <summary>
    /// The memory still allocatable on a set of NUMA nodes. The kernel spreads a container's pages freely over its set, so sets in use must
    /// be equal or disjoint; otherwise the free memory of a single node would be unknown.
    /// </summary>
    public decimal FreeMemory(int[] nodes, IEnumerable<ContainerShare> held)
    {
        ContainerShare[] there = [.. held.Where(s => s.MemoryNodes.Intersect(nodes).Any())];
        return there.All(s => s.MemoryNodes.SequenceEqual(nodes)) ? Memory(nodes) - there.Sum(static s => (decimal)s.MemoryBytes) : 0;
    }

    private static void Require(bool holds, string message)
    {
        if (!holds)
        {
            throw new KubeletStartException(message);
        }
    }
}
