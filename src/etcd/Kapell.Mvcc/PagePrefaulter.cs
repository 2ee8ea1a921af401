using System.Collections.Concurrent;

namespace Kapell.Mvcc;

/// <summary>
/// Allocates and prefaults huge pages on another thread before they are needed. The kernel zeroes a page at its first access, and a virtual
/// machine may have to get it from its host: 4 ms or more each. That is two thirds of the startup time with ten million keys, and would
/// stall all requests in a running store. A thread that finds no page ready faults one in itself instead of waiting.
/// </summary>
/// <param name="beside">Runs a task on another thread; the tasks are short, so they do not delay other work there.</param>
internal sealed unsafe class PagePrefaulter(Func<Action, Task> beside)
{
    private const int SystemPageBytes = 4096;

    private readonly ConcurrentQueue<nint> _ready = new();
    private Task _running = Task.CompletedTask;
    private volatile int _wanted;

    /// <summary>Takes a prefaulted page, or null if none is ready. The caller frees it with <see cref="HugePages.Free"/>.</summary>
    /// <param name="wanted">The number of pages to keep ready for later calls.</param>
    public void* TryTake(int wanted)
    {
        bool taken = _ready.TryDequeue(out nint page);
        _wanted = wanted;
        if (_running.IsCompleted && _ready.Count <= wanted / 2)
        {
            _running.GetAwaiter().GetResult();
            _running = beside(Fill);
        }

        return taken ? (void*)page : null;
    }

    /// <summary>Waits for the background task and frees all but <paramref name="count"/> of the ready pages.</summary>
    public void Keep(int count)
    {
        _wanted = count;
        ((IAsyncResult)_running).AsyncWaitHandle.WaitOne();
        while (_ready.Count > count && _ready.TryDequeue(out nint page))
        {
            HugePages.Free((void*)page, HugePages.Bytes);
        }
    }

    private void Fill()
    {
        while (_ready.Count < _wanted)
        {
            byte* page = (byte*)HugePages.Allocate(HugePages.Bytes, advise: true);
            for (int at = 0; at < HugePages.Bytes; at += SystemPageBytes)
            {
                Volatile.Write(ref page[at], 0);
            }

            _ready.Enqueue((nint)page);
        }
    }
}
