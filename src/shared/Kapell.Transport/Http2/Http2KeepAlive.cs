namespace Kapell.Transport.Http2;

/// <summary>When the server sends keepalive pings to an idle client.</summary>
/// <remarks>etcd: server/embed/config.go GRPCKeepAliveInterval, GRPCKeepAliveTimeout</remarks>
/// <param name="Interval">The idle time before a ping; above zero.</param>
/// <param name="Timeout">How long the client has to respond; above zero.</param>
internal sealed record KeepAlivePolicy(TimeSpan Interval, TimeSpan Timeout)
{
    private static readonly TimeSpan ShortestInterval = TimeSpan.FromSeconds(1); // grpc-go: KeepaliveMinServerPingTime
    private static readonly TimeSpan Longest = TimeSpan.FromDays(30); // .NET timers allow at most 49 days.

    /// <summary>Builds a policy with clamped durations; null (no pings) if either is zero or negative.</summary>
    public static KeepAlivePolicy? Of(TimeSpan interval, TimeSpan timeout) =>
        interval > TimeSpan.Zero && timeout > TimeSpan.Zero
            ? new KeepAlivePolicy(Shorter(interval > ShortestInterval ? interval : ShortestInterval), Shorter(timeout)) : null;

    private static TimeSpan Shorter(TimeSpan time) => time < Longest ? time : Longest;
}

/// <summary>
/// Detects a dead peer with keepalive pings; otherwise a watch behind a broken link would hold its stream forever. Any received byte
/// resets the idle time.
/// </summary>
internal sealed class Http2KeepAlive : IAsyncDisposable
{
    private readonly KeepAlivePolicy _policy;
    private readonly Action _ping;
    private readonly TimeProvider _time;
    private readonly Action _giveUp;
    private readonly ITimer _timer;
    private long _heard;
    private long _asked = -1; // The value of _heard when the ping went out; -1 without a ping under way.

    /// <param name="giveUp">Called once, on a timer thread, when the peer does not respond in time.</param>
    public Http2KeepAlive(KeepAlivePolicy policy, Action ping, TimeProvider time, Action giveUp)
    {
        (_policy, _ping, _time, _giveUp) = (policy, ping, time, giveUp);
        _heard = time.GetTimestamp();
        _timer = time.CreateTimer(static self => ((Http2KeepAlive)self!).Look(), this, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        _timer.Change(policy.Interval, Timeout.InfiniteTimeSpan);
    }

    public static ReadOnlySpan<byte> Ping => "are you?"u8;

    /// <summary>Records that bytes arrived. Called by the connection's reader.</summary>
    public void Heard() => Volatile.Write(ref _heard, _time.GetTimestamp());

    public ValueTask DisposeAsync() => _timer.DisposeAsync();

    private void Look()
    {
        long heard = Volatile.Read(ref _heard);
        if (_asked == heard)
        {
            _giveUp();
            return;
        }

        TimeSpan left = _policy.Interval - _time.GetElapsedTime(heard);
        if (left > TimeSpan.Zero)
        {
            _asked = -1;
            _timer.Change(left, Timeout.InfiniteTimeSpan);
            return;
        }

        try
        {
            _ping();
        }
        catch (Http2Exception)
        {
            // The output buffer is over its limit: the client has stopped reading.
            _giveUp();
            return;
        }

        _asked = heard;
        _timer.Change(_policy.Timeout, Timeout.InfiniteTimeSpan);
    }
}
