namespace Kapell.Kubelet.Model;

/// <summary>The thresholds and options of node-pressure eviction.</summary>
internal sealed record EvictionSettings
{
    public EvictionThresholds Thresholds { get; init; } = EvictionThresholds.Usual;

    /// <summary>The signals that cause eviction and admission failures. All other signals only set a node condition.</summary>
    public IReadOnlyList<string> EvictFor { get; init; } = EvictionThresholds.Signals;

    public TimeSpan TransitionPeriod { get; init; } = TimeSpan.FromMinutes(5);

    /// <summary>The maximum grace period of a soft eviction; if negative, the pod's own grace period applies.</summary>
    public int PodGraceSecondsMax { get; init; }

    public bool StorageIsolation { get; init; } = true;

    /// <summary>True to stop pods whose local-path volumes fill the disk.</summary>
    public bool BeyondClaims { get; init; } = true;

    public bool ReducesAllocatable { get; init; } = true;
}
