namespace Kapell.Cli;

/// <summary>
/// A clock for a process that is mostly idle. A timer may fire late by a sixteenth of its duration, up to an eighth of a second, so that
/// many share one wake-up. .NET's own timers wake two threads several times for each that fires.
/// </summary>
internal sealed class QuietClock : TimeProvider
{
    private const int SlackShare = 16;
    private static readonly TimeSpan SlackMax = TimeSpan.FromMilliseconds(125);
    private static readonly TimeSpan SleepMax = TimeSpan.FromHours(1);
    private static readonly TimeSpan WaitMax = TimeSpan.FromMilliseconds(uint.MaxValue - 1); // as for .NET's timers
    private readonly TimeProvider _inner;
    private readonly long _began;
    private readonly object _gate = new(); // guards the fields below and those of each timer; the thread waits on it
    private readonly SortedSet<QuietTimer> _timers =
        new(Comparer<QuietTimer>.Create(static (a, b) => (a.Due, a.Order).CompareTo((b.Due, b.Order))));
    private TimeSpan _wakeAt;
    private long _scheduled;

    /// <param name="inner">Gives the time, which must pass as real time does.</param>
    public QuietClock(TimeProvider inner)
    {
        (_inner, _began) = (inner, inner.GetTimestamp());
        new Thread(Run) { IsBackground = true, Name = "kapell-timers" }.UnsafeStart();
    }

    public override long TimestampFrequency => _inner.TimestampFrequency;

    private TimeSpan Now => _inner.GetElapsedTime(_began);

    public override DateTimeOffset GetUtcNow() => _inner.GetUtcNow();

    public override long GetTimestamp() => _inner.GetTimestamp();

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        QuietTimer timer = new(this, callback, state);
        timer.Change(dueTime, period);
        return timer;
    }

    private void Schedule(QuietTimer timer, TimeSpan from, TimeSpan wait)
    {
        (timer.Due, timer.Order) = (from + wait, ++_scheduled);
        timer.Latest = timer.Due + (wait / SlackShare < SlackMax ? wait / SlackShare : SlackMax);
        _timers.Add(timer);
        if (timer.Latest < _wakeAt)
        {
            _wakeAt = timer.Latest;
            Monitor.Pulse(_gate);
        }
    }

    private void Run()
    {
        lock (_gate)
        {
            while (true)
            {
                TimeSpan now = Now;
                while (_timers.Min is { } timer && timer.Due <= now)
                {
                    _timers.Remove(timer);
                    timer.Fire(now);
                }

                _wakeAt = now + SleepMax;
                foreach (QuietTimer timer in _timers.TakeWhile(t => t.Due < _wakeAt))
                {
                    _wakeAt = timer.Latest < _wakeAt ? timer.Latest : _wakeAt;
                }

                Monitor.Wait(_gate, (int)Math.Ceiling(Math.Max(1, (_wakeAt - Now).TotalMilliseconds)));
            }
        }
    }

    private sealed class QuietTimer(QuietClock clock, TimerCallback callback, object? state) : ITimer, IThreadPoolWorkItem
    {
        private readonly ExecutionContext? _context = ExecutionContext.Capture();
        private TimeSpan _period;
        private int _calls; // queued or running
        private bool _isDisposed;
        private TaskCompletionSource? _lastCall;

        public TimeSpan Due { get; set; }

        /// <summary>Tells timers with the same due time apart.</summary>
        public long Order { get; set; }

        public TimeSpan Latest { get; set; }

        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            ArgumentOutOfRangeException.ThrowIfLessThan(dueTime, Timeout.InfiniteTimeSpan);
            ArgumentOutOfRangeException.ThrowIfLessThan(period, Timeout.InfiniteTimeSpan);
            ArgumentOutOfRangeException.ThrowIfGreaterThan(dueTime, WaitMax);
            ArgumentOutOfRangeException.ThrowIfGreaterThan(period, WaitMax);
            lock (clock._gate)
            {
                clock._timers.Remove(this);
                _period = period;
                if (!_isDisposed && dueTime != Timeout.InfiniteTimeSpan)
                {
                    clock.Schedule(this, clock.Now, dueTime);
                }

                return !_isDisposed;
            }
        }

        /// <summary>Queues the callback. The caller holds the clock's lock.</summary>
        public void Fire(TimeSpan now)
        {
            if (_period > TimeSpan.Zero)
            {
                clock.Schedule(this, Due + _period > now ? Due : now, _period); // missed periods are not caught up
            }

            _calls++;
            ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
        }

        public void Dispose()
        {
            lock (clock._gate)
            {
                _isDisposed = true;
                clock._timers.Remove(this);
            }
        }

        /// <summary>Stops the timer, and waits for a callback that is running.</summary>
        public ValueTask DisposeAsync()
        {
            lock (clock._gate)
            {
                Dispose();
                return _calls == 0 ? default : new((_lastCall ??= new(TaskCreationOptions.RunContinuationsAsynchronously)).Task);
            }
        }

        void IThreadPoolWorkItem.Execute()
        {
            if (_context is null)
            {
                Call();
            }
            else
            {
                ExecutionContext.Run(_context, static timer => ((QuietTimer)timer!).Call(), this);
            }

            lock (clock._gate)
            {
                if (--_calls == 0)
                {
                    _lastCall?.TrySetResult();
                }
            }
        }

        private void Call()
        {
            if (!Volatile.Read(ref _isDisposed))
            {
                callback(state);
            }
        }
    }
}
