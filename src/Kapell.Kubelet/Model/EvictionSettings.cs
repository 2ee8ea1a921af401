namespace Kapell.Kubelet.Model;

/// <summary>When a node is under pressure, and what it does then.</summary>
internal sealed record EvictionSettings
{
    public EvictionThresholds Thresholds { get; init; } = EvictionThresholds.Usual;

    /// <summary>The signals that evict and refuse pods; the others only set a condition.</summary>
    public IReadOnlyList<string> EvictFor { get; init; } = EvictionThresholds.Signals;

    public TimeSpan TransitionPeriod { get; init; } = TimeSpan.FromMinutes(5);

    /// <summary>For soft thresholds; below 0 a pod gets its own grace period.</summary>
    public int PodGraceSecondsMax { get; init; }

    public bool StorageIsolation { get; init; } = true;

    public bool ReducesAllocatable { get; init; } = true;
}
