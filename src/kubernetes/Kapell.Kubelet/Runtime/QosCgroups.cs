using Kapell.Core.Pods;
using Kapell.Kubelet.Model;

namespace Kapell.Kubelet.Runtime;

/// <summary>
/// Maintains the <c>kubepods</c> and QoS cgroups. Keeps pods out of the reserved resources, and sets CPU shares so that under contention
/// Guaranteed and Burstable pods get their requests and BestEffort pods get the rest.
/// </summary>
/// <remarks>Kubernetes: pkg/kubelet/cm/qos_container_manager_linux.go, node_container_manager_linux.go</remarks>
internal sealed class QosCgroups(ICgroups cgroups, KubeletOptions options, MachineInfo machine)
{
    private readonly Lock _lock = new(); // serializes writes, so that the newest sum is written last

    /// <summary>Limits the system-reserved and kube-reserved cgroups, as <c>--enforce-node-allocatable</c> specifies.</summary>
    public void LimitReserved()
    {
        foreach (ReservedCgroup reserved in options.ReservedCgroups)
        {
            cgroups.Ensure(reserved.Path, new PodLimits(ResourceSettings.Shares(reserved.Cpu > 0 ? reserved.Cpu : 1), 0,
                ResourceAmounts.Whole(reserved.MemoryBytes), ResourceAmounts.Whole(reserved.Pids)));
        }
    }

    /// <summary>Writes the current limits and shares even if they are unchanged, because another program may have modified them.</summary>
    /// <param name="pods">The pods that may have running containers; enumerated under the lock.</param>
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

    // The limit exceeds allocatable by the hard eviction threshold, so that eviction happens before the OOM killer acts.
    private long Limit(string resource, decimal capacity) => options.LimitsPods && options.Reserved.GetValueOrDefault(resource) > 0
        ? ResourceAmounts.Whole(Math.Max(0, capacity - options.Reserved[resource])) : 0;
}
