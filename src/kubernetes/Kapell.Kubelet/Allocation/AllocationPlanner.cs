using Kapell.Core.Pods;
using Kapell.Kubelet.DevicePlugins.V1Beta1;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Allocation;

/// <summary>
/// Decides which CPUs, NUMA nodes and devices the containers of one pod get. Has no side effects: the caller stores the result.
/// </summary>
/// <remarks>Kubernetes: pkg/kubelet/cm (cpumanager, memorymanager, devicemanager)</remarks>
/// <param name="devices">The healthy devices by resource.</param>
/// <param name="others">The allocations of other pods' containers.</param>
/// <param name="prefer">Asks a resource's device plugin for its preferred allocation.</param>
internal sealed class AllocationPlanner(
    NodeInventory node, IReadOnlyDictionary<string, IReadOnlyList<PluginDevice>> devices, IReadOnlyList<ContainerShare> others,
    Func<string, DeviceChoice, Task<IReadOnlyList<string>>> prefer)
{
    /// <returns>One allocation for each container that gets exclusive resources; the device edits are still empty.</returns>
    /// <exception cref="AllocationException">A resource is insufficient, or cannot be NUMA-aligned.</exception>
    public async Task<List<ContainerShare>> PlanAsync(Pod pod)
    {
        ContainerSpec[] sidecars = [.. pod.InitContainers.Where(static c => c.IsSidecar)];
        ContainerSpec[] lasting = [.. sidecars, .. pod.Containers], passing = [.. pod.InitContainers.Except(sidecars)];
        int[]? podNodes = !node.Settings.AlignsPods ? null : Align(name => Math.Max(
            lasting.Sum(c => Wanted(pod, c, name)),
            sidecars.Sum(c => Wanted(pod, c, name)) + passing.Select(c => Wanted(pod, c, name)).DefaultIfEmpty().Max()), others);

        // An init container runs only alongside sidecars, so it reuses the resources allocated to the regular containers.
        List<ContainerShare> own = [];
        foreach (ContainerSpec container in lasting.Concat(passing))
        {
            ContainerShare[] lent = passing.Contains(container) ? [.. own.Skip(sidecars.Length)] : [];
            ContainerShare[] held = [.. others, .. own.Except(lent)];
            decimal Amount(string name) => Wanted(pod, container, name);
            int[]? nodes = node.Settings.AlignsPods ? podNodes : Align(Amount, held);
            List<DeviceShare> shares = [];
            foreach (string resource in devices.Keys.Where(r => Amount(r) > 0).Order(StringComparer.Ordinal))
            {
                shares.Add(new DeviceShare(resource, await DevicesAsync(resource, Amount(resource), nodes, held, lent), new()));
            }

            int[] memory = MemoryNodes(Amount("memory"), nodes, held);
            decimal borrowed = lent.Where(s => s.MemoryNodes.SequenceEqual(memory)).Sum(static s => (decimal)s.MemoryBytes);
            own.Add(new ContainerShare(
                container.Name, Cpus(Amount("cpu"), nodes, held, lent), memory,
                ResourceAmounts.Whole(Math.Max(0, Amount("memory") - borrowed)),
                shares));
        }

        return own.FindAll(static s => s.Cpus.Count + s.MemoryNodes.Count + s.Devices.Count > 0);
    }

    /// <summary>
    /// The amount of a resource that the container gets exclusively. CPUs and memory are exclusive only in Guaranteed pods, and CPUs only
    /// for an integer limit.
    /// </summary>
    private decimal Wanted(Pod pod, ContainerSpec container, string name)
    {
        decimal limit = ResourceAmounts.Of(container.Json.Get("resources", "limits"), name);
        bool isGuaranteed = pod.Qos == QosClass.Guaranteed && !pod.Spec.Get("resources").Has("limits");
        return name switch
        {
            "cpu" => node.Settings.StaticCpus && isGuaranteed && decimal.IsInteger(limit) ? limit : 0,
            "memory" => node.Settings.StaticMemory && isGuaranteed ? limit : 0,

            // A DRA driver provides this extended resource, although a device plugin of that name is known here.
            _ when pod.Object.Status.Get("extendedResourceClaimStatus").Items("requestMappings")
                .Any(m => m.Text("containerName") == container.Name && m.Text("resourceName") == name) => 0,
            _ => limit,
        };
    }

    private static bool IsOn(PluginDevice device, int[]? nodes) =>
        nodes is null || device.Topology?.Nodes.Any(n => nodes.Contains((int)n.Id)) == true;

    private IEnumerable<PluginDevice> FreeDevices(string resource, IEnumerable<ContainerShare> held) =>
        devices[resource].ExceptBy(Ids(resource, held), static d => d.Id);

    private static IEnumerable<string> Ids(string resource, IEnumerable<ContainerShare> shares) =>
        shares.SelectMany(static s => s.Devices).Where(d => d.Resource == resource).SelectMany(static d => d.Ids);

    private int[]? Align(Func<string, decimal> wanted, IReadOnlyList<ContainerShare> held)
    {
        LogicalCpu[] cpus = [.. node.FreeCpus(held)];
        NumaDemand[] demands =
        [
            new(wanted("cpu"), set => cpus.Count(c => set.Contains(c.Node)), set => node.Topology.Cpus.Count(c => set.Contains(c.Node))),
            new(wanted("memory"), set => node.FreeMemory(set, held), node.Memory),
            .. devices.Where(static r => r.Value.Any(static d => d.Topology?.Nodes.Count > 0)).Select(r => new NumaDemand(
                wanted(r.Key), set => FreeDevices(r.Key, held).Count(d => IsOn(d, set)), set => r.Value.Count(d => IsOn(d, set)))),
        ];
        return NumaAlignment.Choose(node.Settings.TopologyPolicy, node.Topology.Memory.Keys, [.. demands.Where(static d => d.Wanted > 0)]);
    }

    private int[] Cpus(decimal wanted, int[]? nodes, ContainerShare[] held, ContainerShare[] lent)
    {
        if (wanted == 0)
        {
            return [];
        }

        if (node.Settings.WholeCoresOnly && wanted % node.Topology.ThreadsPerCore != 0)
        {
            throw new AllocationException("SMTAlignmentError",
                $"SMT Alignment Error: requested {wanted} cpus not multiple cpus per core = {node.Topology.ThreadsPerCore}");
        }

        // The shared pool must keep at least one CPU. Reserved CPUs ensure that, except with strict-cpu-reservation.
        LogicalCpu[] free = [.. node.FreeCpus(held)];
        int most = Math.Min(free.Length, node.SharedCpus(held).Count() - 1);
        if (wanted > most)
        {
            throw AllocationException.Unexpected($"not enough cpus available to satisfy request: requested={wanted}, available={most}");
        }

        List<LogicalCpu> taken = [];
        foreach (IEnumerable<LogicalCpu> pool in free
            .GroupBy(c => (IsFar: nodes?.Contains(c.Node) == false, IsNew: !lent.Any(s => s.Cpus.Contains(c.Id))))
            .OrderBy(static g => g.Key))
        {
            taken.AddRange(CpuPacking.Take(node.Topology, pool, (int)wanted - taken.Count));
        }

        return [.. taken.Select(static c => c.Id).Order()];
    }

    private int[] MemoryNodes(decimal wanted, int[]? nodes, ContainerShare[] held) => wanted == 0 ? []
        : Array.Find(NumaAlignment.Sets(node.Topology.Memory.Keys),
            set => !(nodes ?? []).Except(set).Any() && node.FreeMemory(set, held) >= wanted)
            ?? throw AllocationException.Unexpected($"no set of NUMA nodes with {wanted} bytes of free memory");

    private async Task<string[]> DevicesAsync(string resource, decimal wanted, int[]? nodes, ContainerShare[] held, ContainerShare[] lent)
    {
        PluginDevice[] free = [.. FreeDevices(resource, held)];
        if (wanted > free.Length)
        {
            throw AllocationException.Unexpected(
                $"requested number of devices unavailable for {resource}. Requested: {wanted}, Available: {free.Length}");
        }

        int count = (int)wanted;
        string[] all = [.. free.Select(static d => d.Id)], near = [.. free.Where(d => IsOn(d, nodes)).Select(static d => d.Id)];
        string[] needed = [.. Ids(resource, lent).Intersect(all).Union(near.Length <= count ? near : []).Take(count)];
        string[] pool = [.. needed.Union(near.Length > count ? near : all)];
        IReadOnlyList<string> preferred = needed.Length == count ? []
            : await prefer(resource, new DeviceChoice { Available = { pool }, MustInclude = { needed }, Size = count });
        return [.. needed.Union(preferred.Intersect(pool)).Union(pool).Take(count)];
    }
}
