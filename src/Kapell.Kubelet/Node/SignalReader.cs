using System.Globalization;
using System.Runtime.Versioning;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Usage;

namespace Kapell.Kubelet.Node;

/// <summary>Measures what is left of this machine's memory, disks and process numbers.</summary>
[SupportedOSPlatform("linux")]
internal static class SignalReader
{
    /// <param name="images">Where the runtime keeps images; empty when it does not say.</param>
    public static IReadOnlyDictionary<string, NodeSignal> Read(KubeletOptions options, string images)
    {
        Dictionary<string, NodeSignal> signals = new(StringComparer.Ordinal);
        NodeUsage usage = NodeUsage.Read();
        CgroupUsageReader cgroups = new();
        NodeSignal machine = new((decimal)usage.AvailableBytes, (decimal)(usage.AvailableBytes + usage.WorkingSetBytes));

        // A node in a container has the limit of its root cgroup, while /proc/meminfo shows the whole machine.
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
            signals[name + ".inodesFree"] = new NodeSignal(room.FilesFree, room.Files); // btrfs counts none: both are 0
        }
    }

    // Kubernetes: pkg/kubelet/stats/pidlimit/pidlimit_linux.go
    private static void AddProcesses(Dictionary<string, NodeSignal> signals)
    {
        static decimal Number(string text) =>
            decimal.TryParse(text.Trim(), NumberStyles.None, CultureInfo.InvariantCulture, out decimal number) ? number : 0;
        // "0.20 0.18 0.12 1/80 11206": running and all threads
        string[] load = File.ReadAllText("/proc/loadavg").Split(' ');
        decimal all = Math.Min(Number(File.ReadAllText("/proc/sys/kernel/pid_max")),
            Number(File.ReadAllText("/proc/sys/kernel/threads-max")));
        if (load.Length > 3 && load[3].Split('/') is [_, string threads])
        {
            signals["pid.available"] = new NodeSignal(all - Number(threads), all);
        }
    }
}
