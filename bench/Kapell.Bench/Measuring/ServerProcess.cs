using System.Globalization;
using System.Runtime.InteropServices;

namespace Kapell.Bench.Measuring;

/// <summary>A server process's CPU time so far, with that of its ended children, and its resident memory.</summary>
internal readonly record struct ServerUsage(TimeSpan Cpu, long ResidentBytes);

internal static partial class ServerProcess
{
    // USER_HZ: 100 on every Linux that .NET runs on.
    private const long TicksPerSecond = 100;

    /// <summary>Sums the usage of the processes; null if no process ID is given.</summary>
    public static ServerUsage? Sample(IReadOnlyList<int> pids)
    {
        ServerUsage? all = null;
        foreach (ServerUsage one in pids.Select(Sample).OfType<ServerUsage>())
        {
            all = new ServerUsage((all?.Cpu ?? TimeSpan.Zero) + one.Cpu, (all?.ResidentBytes ?? 0) + one.ResidentBytes);
        }

        return all;
    }

    /// <summary>The memory of a process, in which a page that it shares with others counts only by its share (PSS).</summary>
    public static long ProportionalBytes(int pid) => Bytes($"/proc/{pid}/smaps_rollup", "Pss:");

    /// <summary>The resident memory of a process without its mapped files, which the kernel can reclaim.</summary>
    public static long AnonymousBytes(int pid) => Bytes($"/proc/{pid}/status", "RssAnon:");

    /// <summary>Reads the usage of one process; null for process ID 0. Throws if the process does not exist.</summary>
    public static ServerUsage? Sample(int pid)
    {
        if (pid == 0)
        {
            return null;
        }

        string stat = File.ReadAllText($"/proc/{pid}/stat");
        // The name, field 2, is in parentheses and may hold spaces; cutime and cstime are fields 16 and 17.
        string[] fields = stat[(stat.LastIndexOf(')') + 2)..].Split(' ');
        long ticks = long.Parse(fields[13], CultureInfo.InvariantCulture) + long.Parse(fields[14], CultureInfo.InvariantCulture);
        return new ServerUsage(OwnCpu(pid) + TimeSpan.FromSeconds((double)ticks / TicksPerSecond), Bytes($"/proc/{pid}/status", "VmRSS:"));
    }

    /// <summary>Reads a size from a file of /proc, whose lines are like <c>VmRSS:  1234 kB</c>.</summary>
    private static long Bytes(string file, string label)
    {
        string line = File.ReadLines(file).First(l => l.StartsWith(label, StringComparison.Ordinal));
        return 1024 * long.Parse(line[label.Length..^"kB".Length], CultureInfo.InvariantCulture);
    }

    /// <summary>Reads the process's CPU clock. The ticks of /proc are too coarse: a row may take only ten of them.</summary>
    private static TimeSpan OwnCpu(int pid)
    {
        Span<long> time = stackalloc long[2];
        if (GetCpuClock(pid, out int clock) != 0 || GetTime(clock, time) != 0)
        {
            throw new IOException($"process {pid} has ended");
        }

        return TimeSpan.FromSeconds(time[0]) + TimeSpan.FromTicks(time[1] / TimeSpan.NanosecondsPerTick);
    }

    [LibraryImport("libc", EntryPoint = "clock_getcpuclockid")]
    private static partial int GetCpuClock(int pid, out int clock);

    [LibraryImport("libc", EntryPoint = "clock_gettime")]
    private static partial int GetTime(int clock, Span<long> secondsAndNanoseconds);
}
