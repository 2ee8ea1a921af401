using System.Globalization;

namespace Kapell.Bench.Measuring;

/// <summary>A server process's CPU time so far and its resident memory, read from /proc.</summary>
internal readonly record struct ServerUsage(TimeSpan Cpu, long ResidentBytes);

internal static class ServerProcess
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
    public static long ProportionalBytes(int pid) => 1024 * long.Parse(File.ReadLines($"/proc/{pid}/smaps_rollup")
        .First(static l => l.StartsWith("Pss:", StringComparison.Ordinal)).Split(' ', StringSplitOptions.RemoveEmptyEntries)[1],
        CultureInfo.InvariantCulture);

    /// <summary>Reads the usage of one process; null for process ID 0. Throws if the process does not exist.</summary>
    public static ServerUsage? Sample(int pid)
    {
        if (pid == 0)
        {
            return null;
        }

        string stat = File.ReadAllText($"/proc/{pid}/stat");
        // The name, field 2, is in parentheses and may hold spaces; utime and stime are fields 14 and 15.
        string[] fields = stat[(stat.LastIndexOf(')') + 2)..].Split(' ');
        long ticks = long.Parse(fields[11], CultureInfo.InvariantCulture) + long.Parse(fields[12], CultureInfo.InvariantCulture);
        string resident = File.ReadLines($"/proc/{pid}/status").First(l => l.StartsWith("VmRSS:", StringComparison.Ordinal));
        long kilobytes = long.Parse(resident.Split(' ', StringSplitOptions.RemoveEmptyEntries)[1], CultureInfo.InvariantCulture);
        return new ServerUsage(TimeSpan.FromSeconds((double)ticks / TicksPerSecond), kilobytes * 1024);
    }
}
