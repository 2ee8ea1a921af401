namespace Kapell.Storage.Memory;

/// <summary>
/// The memory that a process may use: the least of what its cgroups, its machine and its heap limit allow. Caches and queues take fixed
/// shares of it. The room for data is measured, because deltas and the copies in caches make its cost unpredictable. Thread-safe.
/// </summary>
internal sealed class MemoryBudget
{
    // Forced collections take at most a tenth of the time while the process grows, and a hundredth while it does not.
    private const int PausesWhileGrowing = 10, PausesWhileSteady = 100;
    private static readonly TimeSpan SteadyFor = TimeSpan.FromSeconds(10);

    private readonly IProcessMemory _memory;
    private readonly Lock _lock = new(); // guards the fields below
    private MemorySize _limit;
    private (long Room, long Ended, TimeSpan Pause)? _collection;

    public MemoryBudget(IProcessMemory memory) => (_memory, _limit) = (memory, memory.ReadLimit());

    public static MemoryBudget OfProcess { get; } = new(new ProcessMemory("/"));

    /// <summary>The budget. A heap limit counts as three quarters of one, which is the runtime's own ratio in a cgroup.</summary>
    public long Bytes => Math.Min(_limit.Process, _limit.Heap + (_limit.Heap / 3));

    /// <summary>The part of the budget that data may not fill. It is left for garbage, requests, backups and the program's code.</summary>
    public long Headroom => Math.Min(Bytes / 4, (64L << 20) + (Bytes / 8));

    /// <summary>The size of one page of a long read.</summary>
    public int PageBytes => (int)Share(256, 16 << 20);

    /// <summary>The size from which on a store keeps its values in files.</summary>
    public long ValueBytes => Share(8, 256 << 20);

    /// <summary>One of so many equal parts of the budget, but at most <paramref name="bytesMax"/>.</summary>
    public long Share(int parts, long bytesMax = long.MaxValue) => Math.Min(Bytes / parts, bytesMax);

    /// <summary>True if so little data is not what fills the memory, so that refusing or deleting it would not help.</summary>
    public bool IsNegligible(long dataBytes) => dataBytes <= Share(32);

    /// <summary>Measures the bytes by which the process can grow before it reaches its headroom; negative if it is inside it.</summary>
    /// <param name="enough">A smaller result is that of a recent full collection, so that garbage causes no refusal.</param>
    public long MeasureRoom(long enough, TimeProvider time)
    {
        lock (_lock)
        {
            long room = RoomNow();
            if (room >= enough)
            {
                return room;
            }

            if (_collection is { } last && !IsCollectionDue(room, last.Room, time.GetElapsedTime(last.Ended), last.Pause))
            {
                return Math.Max(room, last.Room);
            }

            long began = time.GetTimestamp();
            _memory.Collect();
            _limit = _memory.ReadLimit(); // the operator may have raised it
            room = RoomNow();
            _collection = (room, time.GetTimestamp(), time.GetElapsedTime(began));
            return room;
        }
    }

    /// <summary>The room with all garbage counted as used.</summary>
    public long RoomNow()
    {
        MemorySize used = _memory.ReadUse();
        return Math.Min(_limit.Process - Headroom - used.Process, _limit.Heap - (Headroom * 3 / 4) - used.Heap);
    }

    private bool IsCollectionDue(long room, long roomThen, TimeSpan since, TimeSpan pause)
    {
        if (roomThen - room > Headroom / 4)
        {
            return since >= pause * PausesWhileGrowing || room < -Headroom / 4;
        }

        return since >= SteadyFor && since >= pause * PausesWhileSteady;
    }
}
