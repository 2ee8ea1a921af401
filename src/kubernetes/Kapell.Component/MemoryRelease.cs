using Kapell.Client;

namespace Kapell.Component;

/// <summary>
/// Returns memory to the operating system after a burst of allocations, such as large lists or a start with many objects. The GC alone
/// keeps it for twenty more collections, which in an idle process never happen.
/// </summary>
/// <param name="forgetOldChanges">Trims an API server's watch caches, and returns the number of dropped events.</param>
internal sealed class MemoryRelease(TimeProvider time, Func<long> forgetOldChanges)
{
    private const long WorthwhileBytes = 32 << 20;
    private const long YoungBytes = 4 << 20;

    /// <summary>
    /// The number of trimmed watch events, each holding an object version, that justifies a collection. Under load, events are evicted one
    /// by one, so a trim never drops this many.
    /// </summary>
    private const long WorthwhileChanges = 500;
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(15);
    private long _allocated, _allocatedAtSweep;
    private long _burst; // bytes allocated in busy intervals since the last release
    private long _kept;

    /// <summary>A process that allocates this many bytes in one interval is busy, and is not paused.</summary>
    public long BusyBytes { get; init; } = 64 << 20;

    /// <summary>Returns false if a release would pause the process for too long.</summary>
    public Func<bool> MayPause { get; init; } = static () => true;

    /// <summary>True if less than <see cref="BusyBytes"/> were allocated in the last interval.</summary>
    internal bool IsQuiet { get; private set; }

    public async Task RunAsync(CancellationToken stopping)
    {
        try
        {
            while (true)
            {
                await time.DelayAsync(Interval, stopping);
                if (IsDue(GC.GetTotalAllocatedBytes(), Environment.WorkingSet, forgetOldChanges()) && MayPause())
                {
                    // A blocking, compacting collection pauses the process, so it runs only when the process is idle.
                    GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);
                    NativeHeap.Trim();
                    Released(Environment.WorkingSet);
                }
                else if (IsQuiet && _allocated - _allocatedAtSweep > YoungBytes)
                {
                    // Otherwise gen 0 grows to its whole budget before it is collected.
                    GC.Collect(0, GCCollectionMode.Forced, blocking: true);
                    _allocatedAtSweep = _allocated;
                }
            }
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            return;
        }
    }

    /// <summary>
    /// True if the last interval was idle and there is much to collect: the working set grew by an eighth since the last release, a burst
    /// allocated more than the working set, or many watch events were trimmed.
    /// </summary>
    /// <param name="allocated">The total bytes allocated since the process started.</param>
    /// <param name="forgotten">The number of watch events trimmed in this interval.</param>
    internal bool IsDue(long allocated, long resident, long forgotten)
    {
        long fresh = allocated - _allocated;
        _allocated = allocated;
        IsQuiet = fresh < BusyBytes;
        if (!IsQuiet)
        {
            _burst += fresh;
            return false;
        }

        return forgotten >= WorthwhileChanges || _burst >= resident || resident - _kept > Math.Max(WorthwhileBytes, _kept / 8);
    }

    internal void Released(long resident) => (_kept, _burst) = (resident, 0);
}
