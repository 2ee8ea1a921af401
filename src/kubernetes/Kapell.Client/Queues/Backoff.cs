using Kapell.Base;

namespace Kapell.Client.Queues;

/// <summary>
/// Exponential back-off: each delay is <c>factor</c> times the previous one, up to <c>cap</c>, plus a random fraction of at most
/// <c>jitter</c>.
/// </summary>
public sealed class Backoff(TimeSpan initial, double factor, TimeSpan cap, double jitter, Prng random)
{
    private readonly TimeSpan _initial = initial;
    private TimeSpan _current = initial;

    /// <summary>Returns the wait before the next attempt, and lengthens the one after it.</summary>
    public TimeSpan Next()
    {
        TimeSpan wait = _current + (_current * (jitter * random.NextDouble()));
        TimeSpan grown = _current * factor;
        _current = grown < cap ? grown : cap;
        return wait;
    }

    /// <summary>Begins again with the initial wait, as after a success.</summary>
    public void Reset() => _current = _initial;
}
