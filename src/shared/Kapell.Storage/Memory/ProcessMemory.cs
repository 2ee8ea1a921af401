using System.Globalization;

namespace Kapell.Storage.Memory;

/// <summary>The memory of this process, from procfs and the cgroup file system. Without those, from the runtime.</summary>
/// <param name="root">The folder that holds <c>proc</c> and <c>sys</c>.</param>
internal sealed class ProcessMemory(string root) : IProcessMemory
{
    public MemorySize ReadLimit()
    {
        long heap = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes;
        long machine = SumOf("proc/meminfo", "MemTotal:", "SwapTotal:") ?? heap;
        return new MemorySize(Lines("proc/self/cgroup").SelectMany(LimitsOf).Append(machine).Min(), heap);
    }

    public MemorySize ReadUse() => new(
        SumOf("proc/self/status", "RssAnon:", "RssShmem:", "VmSwap:") ?? Environment.WorkingSet,
        GC.GetTotalMemory(forceFullCollection: false));

    public void Collect() => GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);

    /// <summary>The limits of a cgroup and its ancestors. In a container the path may not exist, and the root has the limit.</summary>
    /// <param name="membership">A line of <c>/proc/self/cgroup</c>: ID, controllers (none in version 2) and path.</param>
    private IEnumerable<long> LimitsOf(string membership)
    {
        if (membership.Split(':', 3) is not [_, ("" or "memory") and var controller, var own])
        {
            yield break;
        }

        string file = controller.Length == 0 ? "memory.max" : "memory.limit_in_bytes";
        for (string? group = own; group is not null; group = Path.GetDirectoryName(group))
        {
            if (Lines($"sys/fs/cgroup/{controller}{group}/{file}") is [var text]
                && long.TryParse(text, CultureInfo.InvariantCulture, out long limit))
            {
                yield return limit;
            }
        }
    }

    /// <summary>Adds up lines such as <c>MemTotal: 1024 kB</c>, in bytes; null if the file has none of them.</summary>
    private long? SumOf(string file, params string[] names)
    {
        long? sum = null;
        foreach (string line in Lines(file))
        {
            if (line.Split([' ', '\t'], StringSplitOptions.RemoveEmptyEntries) is [var name, var amount, "kB"] && names.Contains(name))
            {
                sum = (sum ?? 0) + (long.Parse(amount, CultureInfo.InvariantCulture) << 10);
            }
        }

        return sum;
    }

    private string[] Lines(string file)
    {
        string path = Path.Combine(root, file);
        try
        {
            return File.Exists(path) ? File.ReadAllLines(path) : [];
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return []; // A sandbox may hide the file. The runtime's figures apply then.
        }
    }
}
