namespace Kapell.Etcd.Client;

/// <summary>
/// Detects a member that keeps its connection open but has stopped answering, such as a paused process, and aborts the calls and watches
/// that wait for it. No timer runs while nothing waits.
/// </summary>
/// <param name="tryFailOver">Probes the silent member. Returns true if it hangs, and the client has moved to one that answers.</param>
internal sealed class MemberWatchdog(Func<Task<bool>> tryFailOver, TimeProvider time)
{
    private readonly Lock _lock = new(); // guards both sets of waiters
    private readonly Waiters _calls = new(TimeSpan.FromSeconds(1));
    private readonly Waiters _watches = new(TimeSpan.FromSeconds(5));
    private long _answers;

    /// <summary>Reports an answer of the member.</summary>
    public void Heard() => Interlocked.Increment(ref _answers);

    /// <summary>Cancels <paramref name="abort"/> if the member hangs before <see cref="Release"/>.</summary>
    public void Guard(CancellationTokenSource abort, bool isWatch)
    {
        Waiters waiters = isWatch ? _watches : _calls;
        lock (_lock)
        {
            waiters.Aborts.Add(abort);
            if (waiters.IsObserved)
            {
                return;
            }

            waiters.IsObserved = true;
        }

        _ = ObserveAsync(waiters);
    }

    public void Release(CancellationTokenSource abort)
    {
        lock (_lock)
        {
            _calls.Aborts.Remove(abort);
            _watches.Aborts.Remove(abort);
        }
    }

    private async Task ObserveAsync(Waiters waiters)
    {
        while (true)
        {
            long answers = Interlocked.Read(ref _answers);
            await Task.Delay(waiters.SilenceMax, time, CancellationToken.None).ConfigureAwait(false);
            lock (_lock)
            {
                if (waiters.Aborts.Count == 0)
                {
                    waiters.IsObserved = false;
                    return;
                }
            }

            if (answers == Interlocked.Read(ref _answers) && await tryFailOver().ConfigureAwait(false))
            {
                AbortAll();
            }
        }
    }

    /// <summary>Aborts all waiters. Their callbacks run on the thread pool.</summary>
    public void AbortAll()
    {
        lock (_lock)
        {
            foreach (CancellationTokenSource abort in _calls.Aborts.Concat(_watches.Aborts))
            {
                _ = abort.CancelAsync();
            }

            _calls.Aborts.Clear();
            _watches.Aborts.Clear();
        }
    }

    private sealed class Waiters(TimeSpan silenceMax)
    {
        public TimeSpan SilenceMax => silenceMax;

        public HashSet<CancellationTokenSource> Aborts { get; } = [];

        public bool IsObserved { get; set; }
    }
}
