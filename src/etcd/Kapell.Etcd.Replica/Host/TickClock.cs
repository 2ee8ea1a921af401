namespace Kapell.Etcd.Replica.Host;

/// <summary>Tracks when the next Raft tick is due. Only the thread that holds the replica's turn advances it.</summary>
internal sealed class TickClock(TimeProvider time, int tickMilliseconds)
{
    /// <summary>How late the tick of an idle member may be. A lease that is granted meanwhile lasts at least a second.</summary>
    public const int SlackMilliseconds = 900;
    private readonly long _length = Math.Max(1, time.TimestampFrequency * tickMilliseconds / 1000);
    private long _next;
    private volatile bool _isIdle;

    /// <summary>True while no thread needs to wake for each tick. Other work still takes a tick that is due.</summary>
    public bool IsIdle { get => _isIdle; set => _isIdle = value; }

    /// <summary>How long the replica's thread may sleep. Thread-safe.</summary>
    public TimeSpan Sleep() => Left() + TimeSpan.FromMilliseconds(IsIdle ? SlackMilliseconds : 0);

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
        isLate = !IsIdle && now - _next > _length;
        if (now < _next)
        {
            return false;
        }

        Volatile.Write(ref _next, Math.Max(_next + _length, now + (_length / 2)));
        return true;
    }
}
