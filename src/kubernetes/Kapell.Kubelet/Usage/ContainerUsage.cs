using Kapell.Kubelet.Cri.V1;

namespace Kapell.Kubelet.Usage;

/// <summary>The usage of one running container: the runtime's statistics, and the cgroup's if it has one.</summary>
internal sealed record ContainerUsage(
    string Id, string Name, string Pod, string Namespace, string PodUid, string Image, string Cgroup, DateTimeOffset StartedAt,
    ContainerStats Stats, CgroupUsage? Kernel)
{
    public double CpuSeconds => Kernel?.CpuSeconds ?? ((Stats.Cpu?.UsageCoreNanoSeconds?.Value ?? 0) / 1e9);

    public double WorkingSetBytes => Kernel is { } kernel ? kernel.WorkingSetBytes : Stats.Memory?.WorkingSetBytes?.Value ?? 0;

    /// <summary>The container's PSI from its cgroup, or else from the runtime.</summary>
    public StallTimes Stalls => Kernel is { Stalls.Cpu: not null } ? Kernel.Stalls : new(Stats.Cpu?.Psi, Stats.Memory?.Psi, Stats.Io?.Psi);

    /// <summary>The container's writable layer, as the runtime last measured it.</summary>
    public StorageUse Layer => new((long)(Stats.WritableLayer?.UsedBytes?.Value ?? 0), (long)(Stats.WritableLayer?.InodesUsed?.Value ?? 0));
}
