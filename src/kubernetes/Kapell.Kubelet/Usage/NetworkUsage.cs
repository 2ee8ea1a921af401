using System.Globalization;

namespace Kapell.Kubelet.Usage;

/// <summary>The traffic counters of one network interface.</summary>
internal sealed record NetworkUsage(
    string Interface, long ReceivedBytes, long ReceivedPackets, long ReceiveErrors, long ReceiveDrops, long SentBytes, long SentPackets,
    long SendErrors,
    long SendDrops)
{
    /// <summary>The interfaces in a process's network namespace, except loopback.</summary>
    public static IReadOnlyList<NetworkUsage> Of(int process)
    {
        string file = $"/proc/{process}/net/dev";
        try
        {
            return process <= 0 || !File.Exists(file) ? []
                : [.. File.ReadAllLines(file).Skip(2).Select(Read).OfType<NetworkUsage>().Where(n => n.Interface != "lo")];
        }
        catch (IOException)
        {
            return []; // The process ended meanwhile.
        }
    }

    // Parses a line of /proc/PID/net/dev: "eth0: bytes packets errs drop fifo frame compressed multicast | bytes packets errs drop ...".
    private static NetworkUsage? Read(string line)
    {
        string[] halves = line.Split(':', 2);
        long[] n = halves.Length < 2 ? [] : [.. halves[1].Split(' ', StringSplitOptions.RemoveEmptyEntries)
            .Select(w => long.TryParse(w, NumberStyles.None, CultureInfo.InvariantCulture, out long value) ? value : 0)];
        return n.Length < 12 ? null : new NetworkUsage(halves[0].Trim(), n[0], n[1], n[2], n[3], n[8], n[9], n[10], n[11]);
    }
}
