using System.Globalization;
using System.Runtime.Versioning;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Usage;

namespace Kapell.Kubelet.Node;

/// <summary>Measures the machine's eviction signals: available memory, disk space, inodes and PIDs.</summary>
[SupportedOSPlatform("linux")]
internal static class SignalReader
{
    /// <param name="images">The runtime's image folder; empty if the runtime does not report it.</param>
    public static IReadOnlyDictionary<string, NodeSignal> Read(KubeletOptions options, string images)
    {
        Dictionary<string, NodeSignal> signals = new(StringComparer.Ordinal);
        NodeUsage usage = NodeUsage.Read();
        CgroupUsageReader cgroups = new();
        NodeSignal machine = new((decimal)usage.AvailableBytes, (decimal)(usage.AvailableBytes + usage.WorkingSetBytes));

        // A node that runs in a container is limited by its root cgroup, while /proc/meminfo shows the whole host.
        signals[EvictionThresholds.Memory] =
            cgroups.MemoryLeft("/") is { } own && own.Capacity < machine.Capacity && own.Available < machine.Available ? own : machine;
        if (options.LimitsPods && cgroups.MemoryLeft(CgroupPaths.OnDisk(options, options.CgroupRoot + "/kubepods")) is { } pods)
        {
            signals[EvictionThresholds.PodMemory] = pods;
        }

        AddDisk(signals, "nodefs", options.RootDir);
        AddDisk(signals, "imagefs", images);
        AddProcesses(signals);
        return signals;
    }

    private static void AddDisk(Dictionary<string, NodeSignal> signals, string name, string folder)
    {
        if (folder.Length > 0 && Native.Room(folder) is { } room)
        {
            signals[name + ".available"] = new NodeSignal(room.BytesFree, room.Bytes);
            signals[name + ".inodesFree"] = new NodeSignal(room.FilesFree, room.Files); // both 0 on btrfs, which has no inode limit
        }
    }

    // Kubernetes: pkg/kubelet/stats/pidlimit/pidlimit_linux.go
    private static void AddProcesses(Dictionary<string, NodeSignal> signals)
    {
        static decimal Number(string text) =>
            decimal.TryParse(text.Trim(), NumberStyles.None, CultureInfo.InvariantCulture, out decimal number) ? number : 0;
        // In "0.20 0.18 0.12 1/80 11206", the fourth field is running threads / all threads.
        string[] load = File.ReadAllText("/proc/loadavg").Split(' ');
        decimal all = Math.Min(Number(File.ReadAllText("/proc/sys/kernel/pid_max")),
            Number(File.ReadAllText("/proc/sys/kernel/threads-max")));
        if (load.Length > 3 && load[3].Split('/') is [_, string threads])
        {
            signals["pid.available"] = new NodeSignal(all - Number(threads), all);
        }
    }
}
