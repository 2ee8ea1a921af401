using System.Diagnostics;
using System.Runtime.InteropServices;

namespace Kapell.Bench.Scale;

/// <summary>
/// Measures how much of a put's latency was lost to the machine rather than to the server. A thread pinned to each processor sleeps for a
/// millisecond and then makes random reads in a large array. It records wake-ups too late for normal scheduling (the machine was paused, or
/// its kernel busy) and reads that took several times their usual CPU time (the processor or its memory was slowed down).
/// </summary>
internal sealed partial class Witnesses : IDisposable
{
    private const int ProcessorsMax = 16;
    private const int KeptMax = 100_000;

    /// <summary>A wake-up this late is a stall: a woken thread normally runs within one scheduler slice, 3 ms on two processors.</summary>
    private static readonly TimeSpan Late = TimeSpan.FromMilliseconds(5);
    private static readonly TimeSpan Nap = TimeSpan.FromMilliseconds(1);

    private const int MemoryItems = 1 << 26; // 512 MB, shared by the threads: larger than any CPU cache.
    private const int Reads = 64; // Each read depends on the previous one: about 10 µs in total.
    private const int Slow = 5; // The slowdown factor that counts as a stall; an interrupt costs less.
    private const int CalibrationRuns = 500;
    private const int ThreadTime = 3; // CLOCK_THREAD_CPUTIME_ID

    private readonly ulong[] _memory = GC.AllocateUninitializedArray<ulong>(MemoryItems);
    private readonly Thread[] _threads;
    private readonly List<Gap>[] _gaps; // Per processor, in time order. Lock a list to access it.
    private readonly StealTime _stolen;
    private volatile bool _isOver;

    /// <param name="disk">An optional disk probe, whose stalls also count as lost time.</param>
    public Witnesses(DiskWitness? disk = null)
    {
        Disk = disk;
        _gaps = [.. Enumerable.Range(0, Math.Min(Environment.ProcessorCount, ProcessorsMax)).Select(static _ => new List<Gap>())];
        _stolen = new StealTime(_gaps.Length);
        _memory.AsSpan().Fill(1); // Touch every page: untouched pages have no physical memory behind them.
        _threads = [.. Enumerable.Range(0, _gaps.Length)
            .Select(p => new Thread(() => Watch(p)) { IsBackground = true, Name = $"witness {p}" })];
        Array.ForEach(_threads, static t => t.Start());
    }

    public DiskWitness? Disk { get; }

    /// <summary>The time that the hypervisor gave to other guests, summed over all processors.</summary>
    public TimeSpan Stolen => _stolen.Total;

    /// <summary>The number of late wake-ups, the longest of them, and the total time of slow memory reads on all processors.</summary>
    public (int Count, TimeSpan Longest, TimeSpan Slow) Gaps
    {
        get
        {
            (int count, long longest, double slow) = (0, 0L, 0.0);
            foreach (List<Gap> gaps in _gaps)
            {
                lock (gaps)
                {
                    foreach (Gap gap in gaps)
                    {
                        count += gap.Share < 1 ? 0 : 1;
                        longest = gap.Share < 1 ? longest : Math.Max(longest, gap.To - gap.From);
                        slow += gap.Share < 1 ? gap.To - gap.From : 0;
                    }
                }
            }

            return (count, Stopwatch.GetElapsedTime(0, longest), Stopwatch.GetElapsedTime(0, (long)slow));
        }
    }

    /// <summary>
    /// Returns the time lost within an interval of Stopwatch timestamps: disk stalls plus the loss of the worst processor.
    /// </summary>
    public TimeSpan Missing(long from, long to)
    {
        IReadOnlyList<(long From, long To)> still = Disk?.Within(from, to) ?? [];
        long disk = still.Sum(static s => s.To - s.From);
        return Stopwatch.GetElapsedTime(0, disk + (long)Enumerable.Range(0, _gaps.Length).Max(processor =>
        {
            // Avoid double counting: steal time and late wake-ups overlap, and time within a disk stall is counted already.
            double stolen = _stolen.Within(processor, from, to) - still.Sum(s => _stolen.Within(processor, s.From, s.To));
            List<Gap> gaps = _gaps[processor];
            lock (gaps)
            {
                return Math.Max(stolen, gaps.Sum(gap => (Overlap(gap, from, to) - still.Sum(s => Overlap(gap, s.From, s.To))) * gap.Share));
            }
        }));
    }

    public void Dispose()
    {
        _isOver = true;
        Array.ForEach(_threads, static t => t.Join());
        _stolen.Dispose();
    }

    private static long Overlap(Gap gap, long from, long to) => Math.Max(0, Math.Min(to, gap.To) - Math.Max(from, gap.From));

    private void Watch(int processor)
    {
        ulong mask = 1UL << processor;
        if (SetAffinity(0, sizeof(ulong), ref mask) != 0)
        {
            return; // The process may not run on this processor, so it is not probed.
        }

        ulong at = (ulong)processor + 1;
        double usual = double.MaxValue;
        for (int i = 0; i < CalibrationRuns; i++)
        {
            usual = Math.Min(usual, Work(ref at));
        }

        List<Gap> gaps = _gaps[processor];
        long nap = (long)(Nap.TotalSeconds * Stopwatch.Frequency);
        while (!_isOver)
        {
            long slept = Stopwatch.GetTimestamp();
            Thread.Sleep(Nap);
            long awake = Stopwatch.GetTimestamp();
            double took = Work(ref at);
            if (Stopwatch.GetElapsedTime(slept + nap, awake) >= Late)
            {
                Note(new Gap(slept + nap, awake, 1));
            }
            else if (took > Slow * usual)
            {
                Note(new Gap(slept, Stopwatch.GetTimestamp(), 1 - (usual / took)));
            }
        }

        void Note(Gap gap)
        {
            lock (gaps)
            {
                if (gaps.Count < KeptMax)
                {
                    gaps.Add(gap);
                }
            }
        }
    }

    /// <summary>Makes the random reads and returns their thread CPU time in nanoseconds.</summary>
    /// <param name="at">The pseudo-random position in the array, advanced by each read.</param>
    private double Work(ref ulong at)
    {
        _ = GetTime(ThreadTime, out TimeSpec begun);
        for (int i = 0; i < Reads; i++)
        {
            at = (at * 6364136223846793005UL) + _memory[at >> 38];
        }

        _ = GetTime(ThreadTime, out TimeSpec ended);
        return ((ended.Seconds - begun.Seconds) * 1e9) + (ended.Nanoseconds - begun.Nanoseconds);
    }

    [LibraryImport("libc", EntryPoint = "sched_setaffinity")]
    private static partial int SetAffinity(int thread, nint bytes, ref ulong mask);

    [LibraryImport("libc", EntryPoint = "clock_gettime")]
    private static partial int GetTime(int clock, out TimeSpec time);

    private struct TimeSpec
    {
        public nint Seconds;
        public nint Nanoseconds;
    }

    /// <summary>An interval of Stopwatch timestamps, and the fraction of it that the processor lost.</summary>
    private readonly record struct Gap(long From, long To, double Share);
}
