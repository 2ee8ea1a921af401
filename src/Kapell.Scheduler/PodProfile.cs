using Kapell.Client.Events;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler;

/// <summary>A scheduling profile: the plugins for the pods of one scheduler name.</summary>
/// <param name="KeepsGated">True if pods with scheduling gates are held back.</param>
/// <param name="Preemption">Null if preemption is disabled.</param>
/// <param name="Events">Records events with the scheduler name as their source.</param>
internal sealed record PodProfile(
    SchedulingAlgorithm Algorithm, IReadOnlyList<IReservePlugin> Reserves, bool KeepsGated, Preemption? Preemption, EventRecorder Events);
