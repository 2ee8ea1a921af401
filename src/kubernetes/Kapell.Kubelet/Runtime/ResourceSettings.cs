using System.Text.Json;
using Kapell.Core.Pods;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>Converts requests and limits to cgroup settings and OOM scores.</summary>
/// <remarks>Kubernetes: pkg/kubelet/cm/helpers_linux.go, pkg/kubelet/qos/policy.go</remarks>
internal static class ResourceSettings
{
    public const long PeriodMicroseconds = 100_000;
    private const long QuotaMin = 1000;
    public const long SharesMin = 2;
    private const long SharesMax = 262_144;

    public static long Shares(decimal cores) =>
        cores <= 0 ? SharesMin : Math.Clamp(ResourceAmounts.Whole(cores * 1024), SharesMin, SharesMax);

    public static long Quota(decimal cores) => cores <= 0 ? 0 : Math.Max(QuotaMin, ResourceAmounts.Whole(cores * PeriodMicroseconds));

    /// <summary>A container's settings on one machine: it gets no swap, and on cgroup v2 an OOM kill takes all its processes.</summary>
    /// <remarks>Kubernetes: pkg/kubelet/kuberuntime/kuberuntime_container_linux.go</remarks>
    public static LinuxContainerResources For(Pod pod, ContainerSpec spec, MachineInfo machine, KubeletOptions options)
    {
        LinuxContainerResources result = For(pod, spec, machine.MemoryBytes, machine.OomScoreMin, options.CpuQuota);
        if (machine.HasUnifiedMemory && !options.OomKillsOneProcess)
        {
            result.Unified["memory.oom.group"] = "1";
        }

        if (machine is { LimitsSwap: true, HasUnifiedMemory: true })
        {
            result.Unified["memory.swap.max"] = "0";
        }
        else if (machine.LimitsSwap)
        {
            result.MemorySwapLimitInBytes = result.MemoryLimitInBytes; // in cgroup v1 it counts memory and swap together
        }

        return result;
    }

    public static LinuxContainerResources For(Pod pod, ContainerSpec spec, decimal memoryCapacity, long oomScoreMin, bool cpuQuota = true)
    {
        JsonElement requests = spec.Json.Get("resources", "requests");
        JsonElement limits = spec.Json.Get("resources", "limits");
        // KEP-2837: a container without its own limit gets the pod-level limit.
        decimal cpuLimit = ResourceAmounts.Of(limits, "cpu") is > 0 and var cpu ? cpu : PodLevel(pod, "limits", "cpu");
        decimal cpuRequest = ResourceAmounts.Of(requests, "cpu");
        decimal memoryLimit = ResourceAmounts.Of(limits, "memory") is > 0 and var memory ? memory : PodLevel(pod, "limits", "memory");
        LinuxContainerResources result = new()
        {
            CpuShares = Shares(requests.Has("cpu") ? cpuRequest : cpuLimit),
            OomScoreAdj = Math.Max(oomScoreMin, OomScore(pod, MemoryForOomScore(pod, spec) + MemoryShare(pod), memoryCapacity)),
        };
        if (cpuLimit > 0 && cpuQuota)
        {
            result.CpuPeriod = PeriodMicroseconds;
            result.CpuQuota = Quota(cpuLimit);
        }

        result.MemoryLimitInBytes = ResourceAmounts.Whole(memoryLimit);
        return result;
    }

    public static long OomScore(Pod pod, decimal memoryRequest, decimal memoryCapacity)
    {
        if (pod.Spec.Text("priorityClassName") == "system-node-critical")
        {
            return -997;
        }

        switch (pod.Qos)
        {
            case QosClass.Guaranteed:
                return -997;
            case QosClass.BestEffort:
                return 1000;
            default:
                long score = 1000 - (memoryCapacity <= 0 ? 0 : ResourceAmounts.Whole(1000 * memoryRequest / memoryCapacity));
                return score < 3 ? 3 : score == 1000 ? 999 : score;
        }
    }

    /// <summary>
    /// The settings of the pod's cgroup: the sum over its containers. A limit is set only if the pod or every container has one.
    /// </summary>
    /// <param name="pidsMax">The PID limit; below 1 for none.</param>
    public static PodLimits ForPod(Pod pod, long pidsMax, bool cpuQuota = true)
    {
        IReadOnlyDictionary<string, Quantity> limits = PodAmounts.Limits(pod.Spec);
        bool allCpu = HasAll(pod, "cpu"), allMemory = HasAll(pod, "memory");
        decimal cpu = Request(pod, "cpu"), cpuLimit = ResourceAmounts.Of(limits, "cpu"), memory = ResourceAmounts.Of(limits, "memory");
        return new PodLimits(
            Shares(cpu), allCpu && cpuQuota ? Quota(cpuLimit) : 0,
            allMemory ? ResourceAmounts.Whole(memory) : 0, pidsMax > 0 ? pidsMax : PodLimits.Unlimited);
    }

    /// <summary>The pod's effective request for a resource, including its overhead.</summary>
    public static decimal Request(Pod pod, string name) => ResourceAmounts.Of(PodAmounts.Requests(pod.Spec), name);

    /// <summary>A pod-level request or limit from spec.resources; 0 if it is not set.</summary>
    private static decimal PodLevel(Pod pod, string list, string name) => ResourceAmounts.Of(pod.Spec.Get("resources").Get(list), name);

    // A sidecar counts at least as much as the smallest regular container, so that the kernel does not kill the sidecar first.
    private static decimal MemoryForOomScore(Pod pod, ContainerSpec spec)
    {
        static decimal Of(ContainerSpec container) => ResourceAmounts.Of(container.Json.Get("resources", "requests"), "memory");
        return spec.IsSidecar ? Math.Max(Of(spec), pod.Containers.Min(Of)) : Of(spec);
    }

    /// <summary>Each container's equal share of the pod-level memory request that no container requests itself.</summary>
    private static decimal MemoryShare(Pod pod)
    {
        decimal request = PodLevel(pod, "requests", "memory");
        return request == 0 ? 0 : Math.Max(0, request - ResourceAmounts.Of(
            PodAmounts.OfContainers(pod.Spec, static c => PodAmounts.Read(c.Get("resources", "requests"))), "memory"))
            / (pod.Containers.Count + pod.InitContainers.Count);
    }

    private static bool HasAll(Pod pod, string name) => PodLevel(pod, "limits", name) > 0
        || pod.InitContainers.Concat(pod.Containers).All(c => ResourceAmounts.Of(c.Json.Get("resources", "limits"), name) > 0);
}

/// <summary>Limits of a pod's cgroup.</summary>
/// <param name="Pids">The maximum number of processes and threads.</param>
internal readonly record struct PodLimits(long CpuShares, long CpuQuota, long MemoryBytes, long Pids = 0)
{
    /// <summary>The value that removes an existing limit, whereas 0 leaves it unchanged.</summary>
    public const long Unlimited = -1;

    /// <summary>The CPU shares as a cgroup v2 weight: maps [2, 262144] onto [1, 10000].</summary>
    /// <remarks>Kubernetes: pkg/kubelet/cm CpuSharesToCPUWeight</remarks>
    public long CpuWeight => 1 + ((CpuShares - 2) * 9999 / 262142);
}
