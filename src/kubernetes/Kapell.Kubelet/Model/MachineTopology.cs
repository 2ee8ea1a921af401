using System.Globalization;

namespace Kapell.Kubelet.Model;

/// <summary>One hardware thread. The number of its core is unique only within its socket.</summary>
internal sealed record LogicalCpu(int Id, int Core, int Socket, int Node);

/// <summary>The machine's CPU and NUMA topology.</summary>
/// <param name="Memory">The memory in bytes of each NUMA node; every node has an entry.</param>
internal sealed record MachineTopology(IReadOnlyList<LogicalCpu> Cpus, IReadOnlyDictionary<int, decimal> Memory)
{
    public int ThreadsPerCore => Cpus.GroupBy(static c => (c.Socket, c.Core)).Max(static core => core.Count());

    /// <summary>One NUMA node whose cores have one thread each.</summary>
    public static MachineTopology Flat(MachineInfo machine) => new(
        [.. Enumerable.Range(0, (int)Math.Ceiling(machine.Cpus)).Select(static id => new LogicalCpu(id, id, 0, 0))],
        new Dictionary<int, decimal> { [0] = machine.MemoryBytes });

    /// <summary>Reads the topology from sysfs. A kernel without NUMA support lists no nodes; everything is then on node 0.</summary>
    public static MachineTopology Read(MachineInfo machine, string system = "/sys/devices/system")
    {
        int[] List(string file) =>
            File.Exists(system + file) && CpuList.TryParse(File.ReadAllText(system + file), out int[] ids) ? ids : [];
        Dictionary<int, int[]> nodes = List("/node/online").ToDictionary(static n => n, n => List($"/node/node{n}/cpulist"));

        // "Node 0 MemTotal:  16284296 kB"
        decimal MemoryOf(int node) => 1024 * decimal.Parse(
            File.ReadLines($"{system}/node/node{node}/meminfo").First(static l => l.Contains("MemTotal", StringComparison.Ordinal))
                .Split(' ', StringSplitOptions.RemoveEmptyEntries)[3], CultureInfo.InvariantCulture);
        return new MachineTopology(
            [.. List("/cpu/online").Select(id => new LogicalCpu(
                id, List($"/cpu/cpu{id}/topology/thread_siblings_list").FirstOrDefault(id),
                List($"/cpu/cpu{id}/topology/physical_package_id").FirstOrDefault(), nodes.FirstOrDefault(n => n.Value.Contains(id)).Key))],
            nodes.Count == 0 ? Flat(machine).Memory : nodes.Keys.ToDictionary(static n => n, MemoryOf));
    }
}
