namespace Kapell.Controllers.Running;

/// <summary>The flags <c>--horizontal-pod-autoscaler-*</c>.</summary>
internal sealed record AutoscalingOptions
{
    public int Workers { get; init; } = 5;

    public TimeSpan SyncPeriod { get; init; } = TimeSpan.FromSeconds(15);

    /// <summary>The default stabilization window for scaling down.</summary>
    public TimeSpan DownscaleWindow { get; init; } = TimeSpan.FromMinutes(5);

    /// <summary>The default for how far a metric's ratio to its target may differ from 1 without scaling.</summary>
    public double Tolerance { get; init; } = 0.1;

    /// <summary>The period after a pod's start in which its CPU samples are used only if they were taken while it was ready.</summary>
    public TimeSpan CpuInitialization { get; init; } = TimeSpan.FromMinutes(5);

    /// <summary>A pod that became unready within this period after its start is treated as never having been ready.</summary>
    public TimeSpan InitialReadiness { get; init; } = TimeSpan.FromSeconds(30);
}
