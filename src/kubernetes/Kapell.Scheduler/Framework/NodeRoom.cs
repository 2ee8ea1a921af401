namespace Kapell.Scheduler.Framework;

/// <summary>
/// A node's allocatable and requested resources in one flat struct. They are read for hundreds of nodes per pod, and in a large cluster CPU
/// cache misses dominate that time.
/// </summary>
/// <param name="LikelyMilliCpu">The requested CPU, with a default for containers that request none.</param>
public readonly record struct NodeRoom(
    long MilliCpu, long Memory, long EphemeralStorage, long Pods, long UsedMilliCpu, long UsedMemory, long UsedEphemeralStorage,
    long UsedPods, long LikelyMilliCpu, long LikelyMemory);
