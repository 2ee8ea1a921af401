namespace Kapell.Kubelet.Usage;

/// <summary>What the processes of one cgroup, and of those below it, use. What the kernel does not tell is 0.</summary>
internal sealed record CgroupUsage
{
    public double CpuSeconds { get; init; }

    public double UserSeconds { get; init; }

    public double SystemSeconds { get; init; }

    public long Periods { get; init; }

    public long ThrottledPeriods { get; init; }

    public double ThrottledSeconds { get; init; }

    public long MemoryBytes { get; init; }

    /// <summary>0 without a limit.</summary>
    public long MemoryLimit { get; init; }

    public long MemoryBytesMost { get; init; }

    /// <summary>The memory that cannot be had back at once: without files that nobody has used lately.</summary>
    public long WorkingSetBytes { get; init; }

    public long RssBytes { get; init; }

    public long CacheBytes { get; init; }

    public long MappedBytes { get; init; }

    public long SwapBytes { get; init; }

    public long MemoryFailures { get; init; }

    public long OomKills { get; init; }

    public long Processes { get; init; }

    public IReadOnlyList<DiskUsage> Disks { get; init; } = [];
}
