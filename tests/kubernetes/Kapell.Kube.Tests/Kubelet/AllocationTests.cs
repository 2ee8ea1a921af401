using Kapell.Kubelet;
using Kapell.Kubelet.Allocation;
using Kapell.Kubelet.DevicePlugins.V1Beta1;
using Kapell.Kubelet.Model;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>
/// Tests CPU, memory and device allocation on two NUMA nodes, each with 1000 bytes, four cores and two GPUs. CPUs n and n+8 share a core.
/// </summary>
public sealed class AllocationTests
{
    private static readonly MachineTopology Machine = new(
        [.. Enumerable.Range(0, 16).Select(static id => new LogicalCpu(id, id % 8, id % 8 / 4, id % 8 / 4))],
        new Dictionary<int, decimal> { [0] = 1000, [1] = 1000 });

    private static readonly Dictionary<string, IReadOnlyList<PluginDevice>> Devices = new()
    {
        ["a.io/gpu"] = [.. Enumerable.Range(0, 4)
            .Select(static i => new PluginDevice { Id = $"g{i}", Topology = new() { Nodes = { new NumaNode { Id = i / 2 } } } })],
    };

    private readonly List<ContainerShare> _held = [];
    private AllocationSettings _settings = new() { StaticCpus = true, ReservedCpuCount = 1 };
    private string[] _preferred = [];

    [Fact]
    public async Task Whole_cores_are_allocated_first_and_partly_used_cores_are_filled()
    {
        Assert.Equal("cpus 1,9", await PlaceAsync(Container(2)));
        Assert.Equal("cpus 8", await PlaceAsync(Container(1)));
        Assert.Equal("cpus 4-7,12-15", await PlaceAsync(Container(8)));
        Assert.Equal("cpus 2-3,10", await PlaceAsync(Container(3)));
        Assert.Equal("0,11", CpuList.Format(new NodeInventory(_settings, Machine).SharedCpus(_held)));
        Assert.Contains("requested=2, available=1", await PlaceAsync(Container(2)), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Only_whole_numbers_of_CPUs_in_Guaranteed_pods_are_exclusive()
    {
        Assert.Equal("", await PlaceAsync(Container(1.5)));
        Assert.Equal("", await PlaceAsync(Container(2) + """,{"name":"plain"}"""));
    }

    [Fact]
    public async Task The_options_keep_cores_whole_and_reserved_CPUs_out_of_the_shared_pool()
    {
        _settings = _settings with { WholeCoresOnly = true, StrictReservation = true, ReservedCpus = [0, 1] };
        Assert.StartsWith("SMTAlignmentError", await PlaceAsync(Container(3)), StringComparison.Ordinal);
        Assert.Equal("cpus 2,10", await PlaceAsync(Container(2)));
        Assert.Equal("3-9,11-15", CpuList.Format(new NodeInventory(_settings, Machine).SharedCpus(_held)));
    }

    [Fact]
    public async Task An_init_container_borrows_from_the_containers_after_it_and_not_from_a_sidecar()
    {
        string sidecar = Container(2, gpus: 1, name: "s").Replace("\"name\"", "\"restartPolicy\":\"Always\",\"name\"",
            StringComparison.Ordinal);
        Assert.Equal("cpus 1,9 g0; cpus 2,10 g1; cpus 2,8,10 g1 g2",
            await PlaceAsync(Container(2, gpus: 1), init: sidecar + "," + Container(3, gpus: 2, name: "i")));
    }

    [Theory]
    [InlineData("none", 2, 1, "cpus 1,9 g2")]
    [InlineData("single-numa-node", 2, 1, "cpus 4,12 g2")]
    [InlineData("single-numa-node", 10, 0, "TopologyAffinityError")]
    [InlineData("restricted", 10, 0, "cpus 1,4-7,9,12-15")]
    [InlineData("restricted", 10, 1, "TopologyAffinityError")]
    [InlineData("best-effort", 10, 1, "cpus 1,4-7,9,12-15 g2")]
    [InlineData("best-effort", 1, 3, "UnexpectedAdmissionError")]
    public async Task The_topology_policy_limits_the_NUMA_distance_of_CPUs_and_devices(string policy, int cpus, int gpus, string outcome)
    {
        _settings = _settings with { TopologyPolicy = policy };
        Assert.Equal("g0 g1", await PlaceAsync(Container(0.1, gpus: 2)));
        Assert.Equal(outcome, (await PlaceAsync(Container(cpus, gpus))).Split(':')[0]);
    }

    [Theory]
    [InlineData(false, "cpus 1-2,9-10; cpus 4-5,12-13")]
    [InlineData(true, "cpus 4-5,12-13; cpus 6-7,14-15")]
    public async Task The_scope_pod_keeps_its_containers_together(bool alignsPods, string outcome)
    {
        _settings = _settings with { TopologyPolicy = "single-numa-node", AlignsPods = alignsPods };
        Assert.Equal(outcome, await PlaceAsync(Container(4) + "," + Container(4, name: "b")));
    }

    [Fact]
    public async Task Memory_comes_from_one_node_if_it_fits_and_sets_of_nodes_never_overlap()
    {
        _settings = new AllocationSettings { StaticMemory = true, ReservedMemory = new Dictionary<int, decimal> { [0] = 100 } };
        Assert.Equal("nodes 0-1", await PlaceAsync(Container(1, memory: 1500)));
        Assert.Equal("nodes 0-1", await PlaceAsync(Container(1, memory: 400)));
        _held.Clear();
        Assert.Equal("nodes 1", await PlaceAsync(Container(1, memory: 950)));
        Assert.StartsWith("UnexpectedAdmissionError", await PlaceAsync(Container(1, memory: 920)), StringComparison.Ordinal);
        Assert.Equal("nodes 0", await PlaceAsync(Container(1, memory: 900)));
    }

    [Fact]
    public async Task A_plugins_preference_counts_among_the_free_devices_only()
    {
        _preferred = ["nowhere", "g3"];
        Assert.Equal("g3", await PlaceAsync(Container(0.1, gpus: 1)));
        Assert.Equal("g0", await PlaceAsync(Container(0.1, gpus: 1)));
    }

    [Fact]
    public void Settings_that_do_not_fit_the_machine_fail_the_start()
    {
        Assert.Throws<KubeletStartException>(() => new NodeInventory(_settings with { ReservedCpus = [16] }, Machine));
        Assert.Throws<KubeletStartException>(() => new NodeInventory(_settings with { ReservedCpuCount = 16 }, Machine));
    }

    [Fact]
    public void The_topology_is_read_from_sysfs()
    {
        using ScratchFolder system = new();
        system.Write("cpu/online", "0-2\n");
        system.Write("cpu/cpu2/topology/thread_siblings_list", "0,2\n");
        system.Write("cpu/cpu1/topology/physical_package_id", "1\n");
        system.Write("node/online", "0-1\n");
        system.Write("node/node1/cpulist", "1\n");
        system.Write("node/node0/meminfo", "Node 0 MemTotal:   4 kB\n");
        system.Write("node/node1/meminfo", "Node 1 MemTotal:   2 kB\n");
        MachineTopology read = MachineTopology.Read(null!, system.Path);
        Assert.Equal([new(0, 0, 0, 0), new(1, 1, 1, 1), new(2, 0, 0, 0)], read.Cpus);
        Assert.Equal([4096, 2048], read.Memory.Values);
    }

    private static string Container(double cpus, int gpus = 0, int memory = 1, string name = "a")
    {
        string amounts = $$"""{"cpu":"{{cpus}}","memory":"{{memory}}","a.io/gpu":"{{gpus}}"}""";
        return $$"""{"name":"{{name}}","resources":{"limits":{{amounts}},"requests":{{amounts}} } }""";
    }

    private async Task<string> PlaceAsync(string containers, string init = "")
    {
        try
        {
            List<ContainerShare> shares = await new AllocationPlanner(
                new NodeInventory(_settings, Machine), Devices, _held, (_, _) => Task.FromResult<IReadOnlyList<string>>(_preferred))
                .PlanAsync(PodFixtures.Pod($$"""{"initContainers":[{{init}}],"containers":[{{containers}}]}"""));
            _held.AddRange(shares.Select(
                static s => ContainerShare.From(Kapell.Machinery.JsonBytes.ParseObject(Kapell.Machinery.JsonBytes.Of(s.ToJson())))));
            return string.Join("; ", shares.Select(static s => string.Join(' ', (string[])
            [
                s.Cpus.Count > 0 ? "cpus " + CpuList.Format(s.Cpus) : s.MemoryNodes.Count > 0 ? "nodes " + CpuList.Format(s.MemoryNodes)
                    : "",
                .. s.Devices.SelectMany(static d => d.Ids),
            ]).Trim()));
        }
        catch (AllocationException e)
        {
            return $"{e.Reason}: {e.Message}";
        }
    }
}
