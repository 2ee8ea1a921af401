using System.Threading.Tasks.Sources;

namespace Kapell.Transport.Polling;

/// <summary>An auto-reset event for one waiter, which continues on the thread that sets it. Waiting allocates nothing.</summary>
internal sealed class Readiness : IValueTaskSource, IDeferred
{
    private const int Unset = 0, IsSet = 1, Awaited = 2;
    private ManualResetValueTaskSourceCore<bool> _wait;
    private int _state;

    /// <remarks>The waiter must check its condition afterwards, because the event may have been set for an earlier reason.</remarks>
    public ValueTask WaitAsync()
    {
        _wait.Reset();
        if (Interlocked.CompareExchange(ref _state, Awaited, Unset) == Unset)
        {
            return new ValueTask(this, _wait.Version);
        }

        Interlocked.Exchange(ref _state, Unset);
        return default;
    }

    public void Set()
    {
        while (Interlocked.CompareExchange(ref _state, IsSet, Unset) == Awaited)
        {
            if (Interlocked.CompareExchange(ref _state, Unset, Awaited) == Awaited)
            {
                _wait.SetResult(true);
                return;
            }
        }
    }

    /// <summary>Sets the event from the thread pool, for callers that may hold a lock.</summary>
    public void SetSoon() => ThreadPool.UnsafeQueueUserWorkItem(static r => r.Set(), this, preferLocal: false);

    public CancellationTokenRegistration SetBy(CancellationToken token) =>
        token.UnsafeRegister(static r => ((Readiness)r!).SetSoon(), this);

    void IDeferred.Run() => Set();

    void IValueTaskSource.GetResult(short token) => _wait.GetResult(token);

    ValueTaskSourceStatus IValueTaskSource.GetStatus(short token) => _wait.GetStatus(token);

    void IValueTaskSource.OnCompleted(Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _wait.OnCompleted(continuation, state, token, flags);
}
