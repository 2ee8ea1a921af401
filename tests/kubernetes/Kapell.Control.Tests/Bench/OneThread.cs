namespace Kapell.Control.Tests.Bench;

/// <summary>Runs all tasks of a test on the test's own thread, one continuation at a time, and detects when they are idle.</summary>
/// <remarks>
/// Some awaits (<c>Task.WaitAsync</c>, <c>ConfigureAwait(false)</c>) briefly continue on the thread pool. The tasks are therefore idle only
/// when the queue is empty and the pool is idle too. For that reason the tests of this project run serially.
/// </remarks>
internal sealed class OneThread : SynchronizationContext, Kapell.Client.ISimulationContext
{
    private const int StepsMax = 2_000_000; // an endless loop fails the test instead of hanging it
    private static readonly TimeSpan BusyMax = TimeSpan.FromSeconds(20); // a thread busy for longer counts as the test runner's
    private readonly Queue<(SendOrPostCallback Call, object? State)> _steps = new(); // also serves as its own lock
    private int _resting; // pool threads that have been blocked for BusyMax

    /// <summary>Set for a test that must be reproducible: the pool then runs only while this queue is empty.</summary>
    public PoolTurns? Turns { get; set; }

    public override void Post(SendOrPostCallback d, object? state)
    {
        lock (_steps)
        {
            _steps.Enqueue((d, state));
        }
    }

    public override void Send(SendOrPostCallback d, object? state) => d(state);

    public override SynchronizationContext CreateCopy() => this;

    /// <summary>Runs continuations until all tasks are idle.</summary>
    public void Settle() => Inside(() =>
    {
        for (int step = 0; (Turns is null ? Take() : Take(Turns)) is { } next; step++)
        {
            Assert.True(step < StepsMax, "the tasks of this test never come to rest");
            next.Call(next.State);
        }
    });

    /// <summary>Runs an action in this synchronization context, so that its tasks and timers continue on this thread.</summary>
    public void Inside(Action action)
    {
        SynchronizationContext? before = Current;
        SetSynchronizationContext(this);
        try
        {
            action();
        }
        finally
        {
            SetSynchronizationContext(before);
        }
    }

    private (SendOrPostCallback Call, object? State)? Take()
    {
        long began = Environment.TickCount64;
        while (true)
        {
            // Check the pool before the queue: a pool thread posts its continuation before it becomes idle.
            (long pending, int working) = (ThreadPool.PendingWorkItemCount, Working());
            _resting = Math.Min(_resting, working);
            bool isIdle = pending == 0 && working <= _resting;
            lock (_steps)
            {
                if (_steps.TryDequeue(out (SendOrPostCallback Call, object? State) next))
                {
                    return next;
                }
            }

            if (isIdle)
            {
                return null;
            }

            if (Environment.TickCount64 - began > BusyMax.TotalMilliseconds && ThreadPool.PendingWorkItemCount == 0)
            {
                _resting = Working();
            }

            Thread.Yield();
        }
    }

    private (SendOrPostCallback Call, object? State)? Take(PoolTurns turns)
    {
        do
        {
            lock (_steps)
            {
                if (_steps.TryDequeue(out (SendOrPostCallback Call, object? State) next))
                {
                    return next;
                }
            }
        }
        while (turns.RunPending());
        return null;
    }

    /// <summary>Counts the pool's busy threads, other than the caller.</summary>
    private static int Working()
    {
        ThreadPool.GetMaxThreads(out int all, out _);
        ThreadPool.GetAvailableThreads(out int free, out _);
        return all - free - (Thread.CurrentThread.IsThreadPoolThread ? 1 : 0);
    }
}
