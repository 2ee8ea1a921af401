using System.Diagnostics;
using System.Globalization;
using Kapell.Base;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Scale;

/// <summary>
/// Measures the disk's baseline latency without a store: writes to a file at a steady rate and syncs all pending writes as one batch. No
/// store that syncs before it acknowledges can have a lower tail latency on that disk.
/// </summary>
internal static class DiskCommand
{
    private const int BatchMax = 1024;

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TextWriter output, CancellationToken cancellation)
    {
        FlagSet flags = new("Kapell.Bench disk", """
            Writes to a file at a steady rate and syncs all pending writes as one batch. Prints the latency from when each write was due
            to when it was on the disk: a lower bound for any store under that load. The file is deleted at the end.
            """);
        FlagValue<string> file = flags.String("file", "kapell-bench.tmp", "file to write, on the disk that is measured");
        FlagValue<int> rate = flags.Int("rate", 1000, "writes per second, whether or not earlier ones have been synced");
        FlagValue<int> size = flags.Int("size", 400, "bytes of a write");
        FlagValue<TimeSpan> duration = flags.Duration("duration", TimeSpan.FromSeconds(30), "length of the load");
        flags.Examples.Add("Kapell.Bench disk --file /var/lib/etcd/bench.tmp --duration 1m");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.WriteLine(flags.Help());
            return 0;
        }

        if (rate.Value is < 1 or > 100_000 || size.Value is < 1 or > 16384 || duration.Value <= TimeSpan.Zero)
        {
            throw new FlagException("--rate must be 1 to 100000, --size 1 to 16384, --duration above zero");
        }

        LatencyRecorder latency = new();
        using (FlushedFile target = new(file.Value, "file"))
        {
            await Task.Factory.StartNew(
                () => Write(target, rate.Value, size.Value, duration.Value, latency, cancellation),
                cancellation, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        }

        output.WriteLine(string.Create(
            CultureInfo.InvariantCulture,
            $"{latency.Total()} writes of {size.Value} bytes at {rate.Value}/s in {duration.Value.TotalSeconds:F0} s"));
        await latency.WriteAsync(output);
        return 0;
    }

    private static void Write(
        FlushedFile target, int rate, int size, TimeSpan duration, LatencyRecorder latency, CancellationToken cancellation)
    {
        byte[] batch = new byte[size * BatchMax];
        long begin = Stopwatch.GetTimestamp();
        long written = 0;
        while (Stopwatch.GetElapsedTime(begin) < duration)
        {
            int due = (int)Math.Min(BatchMax, (long)(Stopwatch.GetElapsedTime(begin).TotalSeconds * rate) - written);
            if (due <= 0)
            {
                cancellation.ThrowIfCancellationRequested();
                Thread.Sleep(TimeSpan.FromMilliseconds(1));
                continue;
            }

            target.Append(batch.AsSpan(0, due * size));
            for (; due > 0; due--)
            {
                written++;
                latency.Record(begin + (long)((double)written / rate * Stopwatch.Frequency));
            }
        }
    }
}
