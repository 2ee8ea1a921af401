using Kapell.Machinery;

namespace Kapell.Client.Queues;

/// <summary>
/// A deduplicating work queue of keys, like client-go's workqueue. A key is queued at most once and is never given to two workers at a
/// time. A key that is added while it is being processed is queued again after <see cref="Done"/>.
/// </summary>
/// <remarks>
/// Call <see cref="Done"/> for every key that <see cref="GetAsync"/> returns. Ready keys are served first in, first out. Safe for
/// concurrent use. The size is bounded only by the number of distinct keys.
/// </remarks>
public sealed class WorkQueue<TKey> : IDisposable
    where TKey : notnull
{
    private static readonly TimeSpan RetryMin = TimeSpan.FromMilliseconds(5);

    // Timers do not count a suspend, but due times do, so they are checked at least this often.
    private static readonly TimeSpan LookAgainMax = TimeSpan.FromMinutes(1);
    private readonly Lock _gate = new(); // guards all fields below
    private readonly Queue<(TKey Key, long Since)> _ready = new();
    private readonly HashSet<TKey> _dirty = [];
    private readonly HashSet<TKey> _processing = [];
    private readonly Dictionary<TKey, int> _failures = [];
    private readonly Dictionary<TKey, DateTimeOffset> _delayed = [];
    private readonly PriorityQueue<TKey, DateTimeOffset> _delayedOrder = new();
    private readonly Queue<TaskCompletionSource<bool>> _waiters = new();
    private readonly TimeProvider _time;
    private readonly ForwardClock _clock;
    private readonly ITimer _timer;
    private bool _shutDown;
    private long _adds;
    private string? _name;

    /// <summary>Creates an empty queue whose delays run on this clock.</summary>
    public WorkQueue(TimeProvider time)
    {
        ArgumentNullException.ThrowIfNull(time);
        _time = time;
        _clock = new ForwardClock(time);
        _timer = time.CreateTimer(_ => ReleaseDue(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
    }

    /// <summary>The clock of the queue's delays.</summary>
    public TimeProvider Time => _time;

    /// <summary>True if no key is ready or with a worker. Delayed keys do not count.</summary>
    internal bool IsIdle
    {
        get
        {
            lock (_gate)
            {
                return _ready.Count == 0 && _processing.Count == 0;
            }
        }
    }

    /// <summary>The number of keys that are ready for a worker.</summary>
    public int Count
    {
        get
        {
            lock (_gate)
            {
                return _ready.Count;
            }
        }
    }

    /// <summary>Publishes the queue in the <c>workqueue_*</c> metrics under this name.</summary>
    internal void Publish(string name)
    {
        _name = name;
        ClientMeters.Watch(name, () => (Count, Volatile.Read(ref _adds)));
    }

    /// <summary>Adds a key unless it is waiting already. A key that a worker has is queued again after <see cref="Done"/>.</summary>
    public void Add(TKey key)
    {
        lock (_gate)
        {
            AddLocked(key);
        }
    }

    /// <summary>Adds a key after a delay of any length. If the key has several pending delays, the earliest applies.</summary>
    public void AddAfter(TKey key, TimeSpan delay)
    {
        lock (_gate)
        {
            if (_shutDown)
            {
                return;
            }

            if (delay <= TimeSpan.Zero)
            {
                AddLocked(key);
                return;
            }

            DateTimeOffset due = _clock.Now().Plus(delay);
            if (_delayed.TryGetValue(key, out DateTimeOffset pending) && pending <= due)
            {
                return;
            }

            _delayed[key] = due;
            _delayedOrder.Enqueue(key, due);
            SetTimerLocked();
        }
    }

    /// <summary>The longest back-off of <see cref="AddRateLimited"/>; 1000 s by default.</summary>
    public TimeSpan RetryMax { get; init; } = TimeSpan.FromSeconds(1000);

    /// <summary>Adds a key after a per-key exponential back-off, from 5 ms to <see cref="RetryMax"/>.</summary>
    public void AddRateLimited(TKey key)
    {
        TimeSpan wait;
        lock (_gate)
        {
            int failures = _failures.GetValueOrDefault(key);
            _failures[key] = failures + 1;
            wait = failures >= 18 ? RetryMax : RetryMin * Math.Pow(2, failures);
        }

        AddAfter(key, wait < RetryMax ? wait : RetryMax);
    }

    /// <summary>Resets a key's back-off to 5 ms. Call it when the key has succeeded or will not be retried.</summary>
    public void Forget(TKey key)
    {
        lock (_gate)
        {
            _failures.Remove(key);
        }
    }

    /// <summary>How often <see cref="AddRateLimited"/> was called for a key since its last <see cref="Forget"/>.</summary>
    public int Failures(TKey key)
    {
        lock (_gate)
        {
            return _failures.GetValueOrDefault(key);
        }
    }

    /// <summary>Waits for the next key. <c>Ok</c> is false when the queue is shut down and empty.</summary>
    public async ValueTask<(bool Ok, TKey Key)> GetAsync(CancellationToken cancellation)
    {
        while (true)
        {
            TaskCompletionSource<bool> waiter;
            lock (_gate)
            {
                if (_ready.TryDequeue(out (TKey Key, long Since) next))
                {
                    _dirty.Remove(next.Key);
                    _processing.Add(next.Key);
                    if (_name is not null)
                    {
                        ClientMeters.Dequeued(_name, _time.GetElapsedTime(next.Since));
                    }

                    return (true, next.Key);
                }

                if (_shutDown)
                {
                    return (false, default!);
                }

                waiter = new TaskCompletionSource<bool>(TaskCreationOptions.RunContinuationsAsynchronously);
                _waiters.Enqueue(waiter);
            }

            try
            {
                await waiter.Task.WaitAsync(cancellation).OffContext();
            }
            catch (OperationCanceledException)
            {
                PassOn(waiter);
                throw;
            }
        }
    }

    /// <summary>Reports that a worker has finished with a key from <see cref="GetAsync"/>.</summary>
    public void Done(TKey key)
    {
        lock (_gate)
        {
            _processing.Remove(key);
            if (_dirty.Contains(key))
            {
                _ready.Enqueue((key, _time.GetTimestamp()));
                WakeOneLocked();
            }
        }
    }

    /// <summary>Stops accepting keys. Workers drain the ready keys, and then <see cref="GetAsync"/> returns false.</summary>
    public void ShutDown()
    {
        lock (_gate)
        {
            _shutDown = true;
            while (_waiters.TryDequeue(out TaskCompletionSource<bool>? waiter))
            {
                waiter.TrySetResult(true);
            }
        }
    }

    /// <summary>Shuts the queue down and stops its timer.</summary>
    public void Dispose()
    {
        ShutDown();
        _timer.Dispose();
    }

    private void AddLocked(TKey key)
    {
        if (_shutDown || !_dirty.Add(key))
        {
            return;
        }

        _adds++;
        if (!_processing.Contains(key))
        {
            _ready.Enqueue((key, _time.GetTimestamp()));
            WakeOneLocked();
        }
    }

    // If a waiter is woken and cancelled at the same time, pass its wake-up to the next waiter.
    private void PassOn(TaskCompletionSource<bool> waiter)
    {
        lock (_gate)
        {
            if (!waiter.TrySetCanceled() && _ready.Count > 0)
            {
                WakeOneLocked();
            }
        }
    }

    private void WakeOneLocked()
    {
        while (_waiters.TryDequeue(out TaskCompletionSource<bool>? waiter))
        {
            if (waiter.TrySetResult(true))
            {
                return;
            }
        }
    }

    private void ReleaseDue()
    {
        lock (_gate)
        {
            DateTimeOffset now = _clock.Now();
            while (_delayedOrder.TryPeek(out TKey? key, out DateTimeOffset due) && due <= now)
            {
                _delayedOrder.Dequeue();
                if (_delayed.TryGetValue(key, out DateTimeOffset current) && current == due)
                {
                    _delayed.Remove(key);
                    AddLocked(key);
                }
            }

            SetTimerLocked();
        }
    }

    private void SetTimerLocked()
    {
        if (!_shutDown && _delayedOrder.TryPeek(out _, out DateTimeOffset due))
        {
            TimeSpan wait = due - _clock.Now();
            // Add a millisecond: a timer that fires slightly early would otherwise spin.
            _timer.Change(wait > LookAgainMax ? LookAgainMax : wait > TimeSpan.Zero ? wait + TimeSpan.FromMilliseconds(1) : TimeSpan.Zero,
                Timeout.InfiniteTimeSpan);
        }
    }
}
