using System.Diagnostics;
using System.Globalization;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Bench.Scale;

/// <summary>
/// Samples each processor's steal time, which the hypervisor gave to other guests (proc_stat(5)). The resolution is 10 ms. A run of stolen
/// ticks is a stall that no program on this machine can avoid.
/// </summary>
internal sealed class StealTime : IDisposable
{
    private const string Path = "/proc/stat";
    private const int Steal = 8; // The column of steal time in a "cpuN" line.
    private const int BufferBytes = 16384; // Enough for the cpu lines, which come first in the file.
    private const int KeptMax = 1_000_000;
    private static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(10); // USER_HZ
    private static readonly TimeSpan Nap = TimeSpan.FromMilliseconds(8);

    private readonly List<(long At, long Ticks)>[] _stolen; // Per processor, each increase of steal time. Lock a list to access it.
    private readonly Thread _thread;
    private volatile bool _isOver;

    /// <param name="processors">The number of processors to sample.</param>
    public StealTime(int processors)
    {
        _stolen = [.. Enumerable.Range(0, processors).Select(static _ => new List<(long, long)>())];
        _thread = new Thread(Watch) { IsBackground = true, Name = "stolen time" };
        _thread.Start();
    }

    /// <summary>Returns a processor's steal time within an interval, in Stopwatch ticks, capped at the interval's length.</summary>
    public long Within(int processor, long from, long to)
    {
        List<(long At, long Ticks)> stolen = _stolen[processor];
        lock (stolen)
        {
            return Math.Min(to - from, stolen.Where(s => s.At > from && s.At <= to).Sum(static s => s.Ticks));
        }
    }

    /// <summary>The steal time of all processors since sampling began.</summary>
    public TimeSpan Total => Stopwatch.GetElapsedTime(0, _stolen.Sum(static stolen =>
    {
        lock (stolen)
        {
            return stolen.Sum(static s => s.Ticks);
        }
    }));

    public void Dispose()
    {
        _isOver = true;
        _thread.Join();
    }

    private void Watch()
    {
        if (!File.Exists(Path))
        {
            return; // Not Linux: steal time is reported as zero.
        }

        using SafeFileHandle file = File.OpenHandle(Path);
        byte[] buffer = new byte[BufferBytes];
        long[] before = Read(file, buffer);
        while (!_isOver)
        {
            Thread.Sleep(Nap);
            long[] now = Read(file, buffer);
            long at = Stopwatch.GetTimestamp();
            for (int p = 0; p < now.Length; p++)
            {
                if (now[p] > before[p])
                {
                    lock (_stolen[p])
                    {
                        if (_stolen[p].Count < KeptMax)
                        {
                            _stolen[p].Add((at, (now[p] - before[p]) * (long)(Tick.TotalSeconds * Stopwatch.Frequency)));
                        }
                    }
                }
            }

            before = now;
        }
    }

    private long[] Read(SafeFileHandle file, byte[] buffer)
    {
        string text = Encoding.ASCII.GetString(buffer, 0, RandomAccess.Read(file, buffer, 0));
        long[] stolen = new long[_stolen.Length];
        foreach (string line in text.Split('\n').Where(static l => l.StartsWith("cpu", StringComparison.Ordinal)))
        {
            string[] words = line.Split(' ', StringSplitOptions.RemoveEmptyEntries);
            if (words.Length > Steal && int.TryParse(words[0].AsSpan(3), NumberStyles.None, CultureInfo.InvariantCulture, out int processor)
                && processor < stolen.Length)
            {
                stolen[processor] = long.Parse(words[Steal], CultureInfo.InvariantCulture);
            }
        }

        return stolen;
    }
}
