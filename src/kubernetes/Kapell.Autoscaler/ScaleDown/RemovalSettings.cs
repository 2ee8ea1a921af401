namespace Kapell.Autoscaler.ScaleDown;

/// <summary>The timeouts and limits for removing nodes.</summary>
/// <param name="DelayAfterTaint">The pause between tainting and draining, which lets schedulers see the taint.</param>
/// <param name="EvictionTime">How long a refused eviction is retried.</param>
/// <param name="GraceMax">The maximum termination grace period of evicted pods.</param>
internal sealed record RemovalSettings(TimeSpan DelayAfterTaint, TimeSpan EvictionTime, TimeSpan GraceMax)
{
    /// <summary>How long scale-down is suspended after a node was removed.</summary>
    public TimeSpan DelayAfterDelete { get; init; }

    /// <summary>How long scale-down is suspended after a removal failed.</summary>
    public TimeSpan DelayAfterFailure { get; init; }

    /// <summary>The maximum number of nodes that are removed in parallel.</summary>
    public int NodesMax { get; init; } = 10;

    /// <summary>The maximum number of non-empty nodes that are drained in parallel.</summary>
    public int DrainsMax { get; init; } = 1;
}
