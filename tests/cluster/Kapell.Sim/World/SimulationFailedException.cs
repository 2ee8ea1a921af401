namespace Kapell.Sim.World;

/// <summary>An invariant was violated. The message names the seed that reproduces the failure.</summary>
internal sealed class SimulationFailedException(ulong seed, long microseconds, string what, Exception? cause = null)
    : Exception($"seed={seed} at {microseconds / 1000} ms: {what}", cause)
{
    public string What { get; } = what;
}
