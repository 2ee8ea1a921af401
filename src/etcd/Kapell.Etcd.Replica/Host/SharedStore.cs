using Kapell.Etcd.Replica.Machine;
using Kapell.Mvcc;

namespace Kapell.Etcd.Replica.Host;

/// <summary>
/// Guards the store with a reader-writer lock. Its only writer is the thread that holds the replica's turn, which takes the write lock for
/// one batch of entries at a time.
/// </summary>
public sealed class SharedStore : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromMilliseconds(ReplicaTurns.RequestMilliseconds);

    private readonly ReaderWriterLockSlim _gate = new(LockRecursionPolicy.NoRecursion);
    private readonly TurnTaker _turns;

    internal SharedStore(ReplicaMachine replica, TurnTaker turns, TimeProvider time) => (Replica, _turns, Time) = (replica, turns, time);

    /// <summary>The replica that owns the store.</summary>
    public ReplicaMachine Replica { get; }

    /// <summary>The current store; read it only under the read lock. Installing a snapshot replaces it.</summary>
    public MvccStore Store => Replica.Applier.Store;

    /// <summary>The cluster ID, member ID and current term. Read it within <see cref="Reading"/> if it must match the data read.</summary>
    public ReplyHeader Header => Replica.Header;

    /// <summary>The member's clock.</summary>
    public TimeProvider Time { get; }

    /// <summary>The monotonic time in milliseconds.</summary>
    public long NowMilliseconds => Time.GetTimestamp() / (Time.TimestampFrequency / 1000);

    /// <summary>True once the member is stopping: the store is about to be freed, so incremental reads must stop.</summary>
    public bool IsStopping => _turns.IsStopping;

    /// <summary>Runs a function under the read lock. It must be short and must not block.</summary>
    public T Reading<T>(Func<T> read)
    {
        _gate.EnterReadLock();
        try
        {
            return read();
        }
        finally
        {
            _gate.ExitReadLock();
        }
    }

    /// <summary>Runs an action under the read lock. It must be short and must not block.</summary>
    public void WhileUnchanged(Action work)
    {
        _gate.EnterReadLock();
        try
        {
            work();
        }
        finally
        {
            _gate.ExitReadLock();
        }
    }

    /// <summary>Acquires the read lock, which is not reentrant; release it with <see cref="ExitReading"/> on the same thread.</summary>
    public void EnterReading() => _gate.EnterReadLock();

    /// <summary>Releases the read lock.</summary>
    public void ExitReading() => _gate.ExitReadLock();

    /// <summary>Runs a function within the replica's turn, under the write lock, and returns its result.</summary>
    public Task<T> OwnAsync<T>(Func<ReplicaMachine, T> work, CancellationToken cancellation) => OwnAsync(work, null, cancellation);

    /// <summary>Runs a function within the replica's turn, under the write lock, and undoes it if the caller has stopped waiting.</summary>
    /// <param name="undo">Receives the result, under the same lock, if the caller was cancelled or timed out before it was ready.</param>
    public async Task<T> OwnAsync<T>(Func<ReplicaMachine, T> work, Action<T>? undo, CancellationToken cancellation)
    {
        TaskCompletionSource<T> completion = new(TaskCreationOptions.RunContinuationsAsynchronously);
        PostOwned(() =>
        {
            try
            {
                T result = work(Replica);
                if (!completion.TrySetResult(result))
                {
                    undo?.Invoke(result);
                }
            }
            catch (Exception e) when (e is not Base.InvariantBrokenException)
            {
                completion.TrySetException(e);
            }
        });
        try
        {
            return await completion.Task.WaitAsync(Patience, Time, cancellation);
        }
        catch (Exception e) when (e is TimeoutException or OperationCanceledException)
        {
            if (completion.TrySetCanceled(CancellationToken.None))
            {
                throw;
            }

            // The work completed just as the wait ended: return its result, because undo will not run.
            return await completion.Task;
        }
    }

    /// <summary>Queues work to run within the replica's turn, under the write lock, without waiting for it.</summary>
    internal void PostOwned(Action work) => _turns.Post(new OwnedWork(work));

    /// <summary>Runs an action under the write lock. Call it only within the replica's turn.</summary>
    internal void Change(Action work)
    {
        _gate.EnterWriteLock();
        try
        {
            work();
        }
        finally
        {
            _gate.ExitWriteLock();
        }
    }

    /// <summary>Disposes the lock, but not the store.</summary>
    public void Dispose() => _gate.Dispose();
}
