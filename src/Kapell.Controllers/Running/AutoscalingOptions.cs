namespace Kapell.Controllers.Running;

/// <summary>The flags <c>--horizontal-pod-autoscaler-*</c>.</summary>
internal sealed record AutoscalingOptions
{
    public int Workers { get; init; } = 5;

    public TimeSpan SyncPeriod { get; init; } = TimeSpan.FromSeconds(15);

    /// <summary>The stabilization window for scaling down, where an autoscaler's behavior names none.</summary>
    public TimeSpan DownscaleWindow { get; init; } = TimeSpan.FromMinutes(5);

    /// <summary>How far a metric's ratio to its target may be from 1, where an autoscaler's behavior does not say.</summary>
    public double Tolerance { get; init; } = 0.1;

    /// <summary>The time after a pod's start in which its CPU usage counts only if it was measured while the pod was ready.</summary>
    public TimeSpan CpuInitialization { get; init; } = TimeSpan.FromMinutes(5);

    /// <summary>A pod that became unready within this time after its start counts as never ready.</summary>
    public TimeSpan InitialReadiness { get; init; } = TimeSpan.FromSeconds(30);
}
