namespace Kapell.Etcd.Replica.Host;

/// <summary>Tracks when the next Raft tick is due. Only the thread that holds the replica's turn advances it.</summary>
internal sealed class TickClock(TimeProvider time, int tickMilliseconds)
{
    private readonly long _length = Math.Max(1, time.TimestampFrequency * tickMilliseconds / 1000);
    private long _next;

    public void Start() => _next = time.GetTimestamp() + _length;

    /// <summary>The time until the next tick, rounded up so that a waiting thread does not wake early. Thread-safe.</summary>
    public TimeSpan Left()
    {
        long now = time.GetTimestamp();
        long next = Volatile.Read(ref _next);
        return now >= next ? TimeSpan.Zero : TimeSpan.FromMilliseconds(Math.Ceiling(time.GetElapsedTime(now, next).TotalMilliseconds));
    }

    /// <summary>
    /// Consumes a tick if one is due. Missed ticks are not caught up: a member that was stalled must not count that time towards its
    /// election timeout.
    /// </summary>
    /// <param name="isLate">True if the tick is more than one interval late.</param>
    public bool TryTick(out bool isLate)
    {
        long now = time.GetTimestamp();
        isLate = now - _next > _length;
        if (now < _next)
        {
            return false;
        }

        Volatile.Write(ref _next, Math.Max(_next + _length, now + (_length / 2)));
        return true;
    }
}
