using System.Collections.Concurrent;

namespace Kapell.Transport;

/// <summary>
/// The work that socket events cause, in FIFO order. A thread that drains the queue also runs the work that it posts, so a request wakes
/// no second thread. The work may compute or block for long: <c>SharedPoller</c> then lets more threads drain.
/// </summary>
internal static class RunQueue
{
    private static readonly ConcurrentQueue<IThreadPoolWorkItem> Items = new();
    private static int _progress;

    [ThreadStatic]
    private static bool _isDraining;

    /// <summary>True on a thread that is in <see cref="Drain"/>.</summary>
    public static bool IsDraining => _isDraining;

    public static bool IsEmpty => Items.IsEmpty;

    /// <summary>A number that changes when work is taken from the queue.</summary>
    public static int Progress => Volatile.Read(ref _progress);

    /// <summary>Queues work here if the caller drains this queue, and otherwise on the thread pool. No execution context flows.</summary>
    public static void Post(IThreadPoolWorkItem item)
    {
        if (_isDraining)
        {
            Items.Enqueue(item);
        }
        else
        {
            ThreadPool.UnsafeQueueUserWorkItem(item, preferLocal: false);
        }
    }

    /// <summary>Queues work. The caller must see to it that a thread drains the queue afterwards.</summary>
    public static void Add(IThreadPoolWorkItem item) => Items.Enqueue(item);

    /// <summary>Runs work until the queue is empty.</summary>
    public static void Drain()
    {
        _isDraining = true;
        while (Items.TryDequeue(out IThreadPoolWorkItem? item))
        {
            _progress++; // a lost increment is harmless
            item.Execute();
        }

        _isDraining = false;
    }
}
