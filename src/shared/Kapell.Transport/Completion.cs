using System.Threading.Tasks.Sources;

namespace Kapell.Transport;

/// <summary>
/// A result for one waiter, like a <see cref="TaskCompletionSource{T}"/> with asynchronous continuations. If it is set from the
/// <see cref="RunQueue"/>, the waiter continues there. The first result or error wins.
/// </summary>
internal sealed class Completion<T> : IValueTaskSource<T>, IThreadPoolWorkItem
{
    private ManualResetValueTaskSourceCore<T> _core;
    private T? _result;
    private Exception? _error;
    private int _isSet;

    /// <summary>Call it once.</summary>
    public ValueTask<T> WaitAsync() => new(this, _core.Version);

    public void Set(T result) => Complete(result, null);

    /// <summary>Sets the result, and lets the waiter continue on the thread pool, where it delays no request.</summary>
    public void SetOnPool(T result) => Complete(result, null, isOnPool: true);

    public void Fail(Exception error) => Complete(default, error);

    /// <summary>Fails the wait with an <see cref="OperationCanceledException"/> when the token is cancelled.</summary>
    public CancellationTokenRegistration CancelBy(CancellationToken cancellation) =>
        cancellation.UnsafeRegister(static (self, token) => ((Completion<T>)self!).Fail(new OperationCanceledException(token)), this);

    public void Execute()
    {
        if (_error is null)
        {
            _core.SetResult(_result!);
        }
        else
        {
            _core.SetException(_error);
        }
    }

    T IValueTaskSource<T>.GetResult(short token) => _core.GetResult(token);

    ValueTaskSourceStatus IValueTaskSource<T>.GetStatus(short token) => _core.GetStatus(token);

    void IValueTaskSource<T>.OnCompleted(Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _core.OnCompleted(continuation, state, token, flags);

    private void Complete(T? result, Exception? error, bool isOnPool = false)
    {
        if (Interlocked.Exchange(ref _isSet, 1) != 0)
        {
            return;
        }

        (_result, _error) = (result, error);
        if (isOnPool)
        {
            ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
        }
        else if (RunQueue.IsDraining)
        {
            RunQueue.Post(this);
        }
        else
        {
            _core.RunContinuationsAsynchronously = true;
            Execute();
        }
    }
}
