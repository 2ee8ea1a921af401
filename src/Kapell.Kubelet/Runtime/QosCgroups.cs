using Kapell.Core.Pods;
using Kapell.Kubelet.Model;

namespace Kapell.Kubelet.Runtime;

/// <summary>
/// Keeps all pods together out of what is reserved, and shares processors between their classes: what guaranteed and burstable pods asked
/// for is theirs when processors are short, and pods that asked for nothing get what is left.
/// // Kubernetes: pkg/kubelet/cm/qos_container_manager_linux.go, node_container_manager_linux.go
/// </summary>
internal sealed class QosCgroups(ICgroups cgroups, KubeletOptions options, MachineInfo machine)
{
    private readonly Lock _lock = new(); // around the writes: the newest sum is written last

    /// <summary>Limits the cgroups of the machine's own services, as <c>--enforce-node-allocatable</c> asks.</summary>
    public void LimitReserved()
    {
        foreach (ReservedCgroup reserved in options.ReservedCgroups)
        {
            cgroups.Ensure(reserved.Path, new PodLimits(ResourceSettings.Shares(reserved.Cpu > 0 ? reserved.Cpu : 1), 0,
                ResourceAmounts.Whole(reserved.MemoryBytes), ResourceAmounts.Whole(reserved.Pids)));
        }
    }

    /// <summary>Writes what holds now, also when it is what was written last: another program may have changed it.</summary>
    /// <param name="pods">All that may have running containers; read under the lock.</param>
    public void Update(IEnumerable<Pod> pods)
    {
        lock (_lock)
        {
            long burstable = ResourceSettings.Shares(
                pods.Where(p => p.Qos == QosClass.Burstable).Sum(p => ResourceSettings.Request(p, "cpu")));
            decimal cores = machine.Cpus - (options.LimitsPods ? options.Reserved.GetValueOrDefault("cpu") : 0);
            string all = options.CgroupRoot + "/kubepods";
            cgroups.Ensure(all,
                new PodLimits(ResourceSettings.Shares(cores), 0, Limit("memory", machine.MemoryBytes), Limit("pid", machine.Pids)));
            cgroups.Ensure(all + "/besteffort", new PodLimits(ResourceSettings.SharesMin, 0, 0));
            cgroups.Ensure(all + "/burstable", new PodLimits(burstable, 0, 0));
        }
    }

    // The limit is above allocatable by the hard threshold, so that eviction comes before the OOM killer.
    private long Limit(string resource, decimal capacity) => options.LimitsPods && options.Reserved.GetValueOrDefault(resource) > 0
        ? ResourceAmounts.Whole(Math.Max(0, capacity - options.Reserved[resource])) : 0;
}
