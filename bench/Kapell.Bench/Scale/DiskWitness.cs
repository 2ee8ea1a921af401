using System.Diagnostics;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Scale;

/// <summary>
/// Detects disk stalls: syncs a small write to a separate file a few hundred times a second and records the slow syncs. On a disk that
/// serves requests one at a time, as a virtual machine's does, such a stall delays every writer.
/// </summary>
internal sealed class DiskWitness : IDisposable
{
    public const string Flag = "disk-witness";

    private const int WriteBytes = 400;

    /// <summary>A sync this slow is a stall: scheduling delay alone stays below it, even on two busy processors.</summary>
    private static readonly TimeSpan Slow = TimeSpan.FromMilliseconds(5);
    private static readonly TimeSpan Nap = TimeSpan.FromMilliseconds(4);

    private readonly FlushedFile _file;
    private readonly Thread _thread;
    private readonly List<(long From, long To)> _stalls = []; // In time order. Lock the list to access it.
    private volatile bool _isOver;

    /// <param name="path">A file on the measured server's disk. It must not exist yet.</param>
    public DiskWitness(string path)
    {
        _file = new FlushedFile(path, Flag);
        _thread = new Thread(Watch) { IsBackground = true, Name = "disk witness" };
        _thread.Start();
    }

    /// <summary>The latencies of all syncs of the probe file.</summary>
    public LatencyRecorder Flushes { get; } = new();

    /// <summary>Returns the disk stalls clipped to an interval of Stopwatch timestamps, in order and without overlaps.</summary>
    public IReadOnlyList<(long From, long To)> Within(long from, long to)
    {
        lock (_stalls)
        {
            return [.. _stalls.Where(s => s.To > from && s.From < to).Select(s => (Math.Max(from, s.From), Math.Min(to, s.To)))];
        }
    }

    public void Dispose()
    {
        _isOver = true;
        _thread.Join();
        _file.Dispose();
    }

    private void Watch()
    {
        byte[] bytes = new byte[WriteBytes];
        while (!_isOver)
        {
            long begun = Stopwatch.GetTimestamp();
            _file.Append(bytes);
            long flushed = Stopwatch.GetTimestamp();
            Flushes.Record(begun);
            if (Stopwatch.GetElapsedTime(begun, flushed) >= Slow)
            {
                lock (_stalls)
                {
                    _stalls.Add((begun, flushed));
                }
            }

            Thread.Sleep(Nap);
        }
    }
}
