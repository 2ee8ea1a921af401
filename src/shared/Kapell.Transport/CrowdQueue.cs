using System.Collections.Concurrent;

namespace Kapell.Transport;

/// <summary>
/// Short work that comes by the thousand, such as one event for each watcher, in FIFO order. It gets half of the cores at most, so that a
/// request neither queues behind it nor competes with many threads.
/// </summary>
internal sealed class CrowdQueue : IThreadPoolWorkItem
{
    private static readonly CrowdQueue Drainer = new();
    private static readonly ConcurrentQueue<IThreadPoolWorkItem> Items = new();
    private static int _idleDrainers = Math.Max(1, Environment.ProcessorCount / 2);

    [ThreadStatic]
    private static bool _isDraining;

    /// <summary>True on a thread that runs this queue's work.</summary>
    public static bool IsDraining => _isDraining;

    /// <summary>Queues work. No execution context flows.</summary>
    public static void Post(IThreadPoolWorkItem item)
    {
        Items.Enqueue(item);
        if (TryTakeDrainer())
        {
            ThreadPool.UnsafeQueueUserWorkItem(Drainer, preferLocal: false);
        }
    }

    void IThreadPoolWorkItem.Execute()
    {
        _isDraining = true;
        do
        {
            while (Items.TryDequeue(out IThreadPoolWorkItem? item))
            {
                item.Execute();
            }

            Interlocked.Increment(ref _idleDrainers);
        }
        while (!Items.IsEmpty && TryTakeDrainer()); // a poster may have found no idle drainer just now
        _isDraining = false;
    }

    private static bool TryTakeDrainer()
    {
        while (Interlocked.Or(ref _idleDrainers, 0) is > 0 and var idle)
        {
            if (Interlocked.CompareExchange(ref _idleDrainers, idle - 1, idle) == idle)
            {
                return true;
            }
        }

        return false;
    }
}
