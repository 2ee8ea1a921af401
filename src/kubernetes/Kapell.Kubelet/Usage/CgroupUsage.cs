namespace Kapell.Kubelet.Usage;

/// <summary>The resource usage of a cgroup and its children. Values that the kernel does not report are 0.</summary>
internal sealed record CgroupUsage
{
    public double CpuSeconds { get; init; }

    public double UserSeconds { get; init; }

    public double SystemSeconds { get; init; }

    public long Periods { get; init; }

    public long ThrottledPeriods { get; init; }

    public double ThrottledSeconds { get; init; }

    public long MemoryBytes { get; init; }

    /// <summary>The memory limit in bytes; 0 if unlimited.</summary>
    public long MemoryLimit { get; init; }

    public long MemoryBytesMost { get; init; }

    /// <summary>The working set: memory usage minus the inactive file cache.</summary>
    public long WorkingSetBytes { get; init; }

    public long RssBytes { get; init; }

    public long CacheBytes { get; init; }

    public long MappedBytes { get; init; }

    public long SwapBytes { get; init; }

    public long MemoryFailures { get; init; }

    public long OomKills { get; init; }

    public long Processes { get; init; }

    public IReadOnlyList<DiskUsage> Disks { get; init; } = [];

    public StallTimes Stalls { get; init; } = StallTimes.None;
}
