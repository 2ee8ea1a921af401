using System.Collections.Concurrent;

namespace Kapell.Transport.Http2;

/// <summary>
/// The timer that flushes delayed PING acknowledgements for all connections of a port. A grpc-go client pings after nearly every response
/// to estimate the bandwidth-delay product, unless a ping is outstanding. Immediate acknowledgements would cost as many packets as the
/// calls; delayed ones travel with other frames, and the client's windows grow no later. A ping that follows no data is a keepalive and is
/// acknowledged at once.
/// </summary>
/// <remarks>grpc-go: internal/transport/bdp_estimator.go</remarks>
internal sealed class PingAckTimer(TimeProvider time)
{
    /// <summary>The maximum delay of a PING acknowledgement.</summary>
    public static readonly TimeSpan LongestWait = TimeSpan.FromMilliseconds(50);

    private readonly ConcurrentQueue<Http2Output> _waiting = new();
    private ITimer? _timer;
    private int _isArmed;

    public TimeProvider Time => time;

    /// <summary>
    /// Schedules <see cref="Http2Output.LetPongsGo"/> for a connection. Callable from any thread, once until that has run.
    /// </summary>
    public void Add(Http2Output output)
    {
        _waiting.Enqueue(output);
        if (Interlocked.Exchange(ref _isArmed, 1) == 0)
        {
            _timer ??= time.CreateTimer(static self => ((PingAckTimer)self!).LetGo(), this, Timeout.InfiniteTimeSpan,
                Timeout.InfiniteTimeSpan);
            _timer.Change(LongestWait, Timeout.InfiniteTimeSpan);
        }
    }

    private void LetGo()
    {
        // Clear the flag before draining, so that a connection added from now on rearms the timer.
        Volatile.Write(ref _isArmed, 0);
        while (_waiting.TryDequeue(out Http2Output? output))
        {
            output.LetPongsGo();
        }
    }
}
