namespace Kapell.Control.Tests.Bench;

/// <summary>
/// Makes the thread pool take turns with the test's thread, so that continuations run in the same order in every run. The pool is limited
/// to one worker, which is parked except during <see cref="RunPending"/>.
/// </summary>
internal sealed class PoolTurns : IThreadPoolWorkItem, IDisposable
{
    private static readonly TimeSpan StartMax = TimeSpan.FromMinutes(1);
    private readonly AutoResetEvent _parked = new(false);
    private readonly AutoResetEvent _resumed = new(false);
    private readonly (int Workers, int Ports) _min, _max;
    private bool _isDisposed;

    private PoolTurns()
    {
        ThreadPool.GetMinThreads(out _min.Workers, out _min.Ports);
        ThreadPool.GetMaxThreads(out _max.Workers, out _max.Ports);
        Assert.True(ThreadPool.SetMinThreads(1, _min.Ports) && ThreadPool.SetMaxThreads(1, _max.Ports));
        ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
        if (!_parked.WaitOne(StartMax))
        {
            Dispose();
            Assert.Fail("another test or the runner blocks a thread of the pool");
        }
    }

    /// <summary>Runs a test on a thread of its own: a thread of the pool would be the one worker.</summary>
    public static Task<T> RunAsync<T>(Func<PoolTurns, T> test)
    {
        T Run()
        {
            using PoolTurns turns = new();
            return test(turns);
        }

        const TaskCreationOptions OwnThread = TaskCreationOptions.LongRunning | TaskCreationOptions.RunContinuationsAsynchronously;
        return Task.Factory.StartNew(Run, CancellationToken.None, OwnThread, TaskScheduler.Default);
    }

    /// <summary>Lets the pool work until its queue is empty. Returns false if it was empty already.</summary>
    public bool RunPending()
    {
        if (ThreadPool.PendingWorkItemCount == 0)
        {
            return false;
        }

        _resumed.Set();
        _parked.WaitOne();
        return true;
    }

    public void Execute()
    {
        if (ThreadPool.PendingWorkItemCount == 0 && !_isDisposed)
        {
            _parked.Set();
            _resumed.WaitOne();
        }

        if (_isDisposed)
        {
            _parked.Dispose();
            _resumed.Dispose();
            return;
        }

        ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
    }

    public void Dispose()
    {
        ThreadPool.SetMaxThreads(_max.Workers, _max.Ports);
        ThreadPool.SetMinThreads(_min.Workers, _min.Ports);
        _isDisposed = true;
        _resumed.Set();
    }
}
