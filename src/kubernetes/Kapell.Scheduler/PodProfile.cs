using Kapell.Client.Events;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler;

/// <summary>A scheduling profile: the plugins for the pods of one scheduler name.</summary>
/// <param name="KeepsGated">True if pods with scheduling gates are held back.</param>
/// <param name="Preemption">Null if preemption is disabled.</param>
/// <param name="Events">Records events with the scheduler name as their source.</param>
internal sealed record PodProfile(
    SchedulingAlgorithm Algorithm, IReadOnlyList<IReservePlugin> Reserves, bool KeepsGated, Preemption? Preemption, EventRecorder Events)
{
    /// <summary>True if pods wait for their PodGroup and gangs are scheduled all or nothing.</summary>
    public bool KeepsGangs { get; init; }

    /// <summary>The preemption for gangs; null if it is disabled.</summary>
    public Preemption? GangPreemption { get; init; }
}
