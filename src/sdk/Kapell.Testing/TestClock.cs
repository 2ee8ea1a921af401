namespace Kapell.Testing;

/// <summary>
/// The real time plus an offset that a test can advance. A jump fires each overdue timer once, as after a machine's suspend.
/// </summary>
internal sealed class TestClock : TimeProvider
{
    private readonly Lock _gate = new(); // guards the fields below and those of the timers
    private readonly HashSet<JumpingTimer> _timers = [];
    private TimeSpan _jumped;

    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    public override TimeZoneInfo LocalTimeZone => TimeZoneInfo.Utc;

    public override DateTimeOffset GetUtcNow()
    {
        lock (_gate)
        {
            return System.GetUtcNow() + _jumped;
        }
    }

    public override long GetTimestamp()
    {
        lock (_gate)
        {
            return System.GetElapsedTime(0).Ticks + _jumped.Ticks;
        }
    }

    public void Jump(TimeSpan by)
    {
        lock (_gate)
        {
            _jumped += by;
            foreach (JumpingTimer timer in _timers)
            {
                timer.ComeNearer(by);
            }
        }
    }

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        JumpingTimer timer = new(this, callback, state);
        timer.Change(dueTime, period);
        return timer;
    }

    private sealed class JumpingTimer : ITimer
    {
        private readonly TestClock _clock;
        private readonly ITimer _real;
        private TimeSpan _period = Timeout.InfiniteTimeSpan;
        private long? _due; // by the real clock

        public JumpingTimer(TestClock clock, TimerCallback callback, object? state)
        {
            _clock = clock;
            _real = System.CreateTimer(_ =>
            {
                lock (clock._gate)
                {
                    _due = _period > TimeSpan.Zero ? Real() + _period.Ticks : null;
                }

                callback(state);
            }, null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        }

        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            lock (_clock._gate)
            {
                _period = period;
                _due = dueTime >= TimeSpan.Zero ? Real() + dueTime.Ticks : null;
                _clock._timers.Add(this);
                return _real.Change(dueTime, period);
            }
        }

        public void ComeNearer(TimeSpan by)
        {
            if (_due is { } due)
            {
                _due = due - by.Ticks;
                TimeSpan left = TimeSpan.FromTicks(_due.Value - Real());
                _real.Change(left > TimeSpan.Zero ? left : TimeSpan.Zero, _period);
            }
        }

        public void Dispose()
        {
            lock (_clock._gate)
            {
                _clock._timers.Remove(this);
            }

            _real.Dispose();
        }

        public ValueTask DisposeAsync()
        {
            lock (_clock._gate)
            {
                _clock._timers.Remove(this);
            }

            return _real.DisposeAsync();
        }

        private static long Real() => System.GetElapsedTime(0).Ticks;
    }
}
