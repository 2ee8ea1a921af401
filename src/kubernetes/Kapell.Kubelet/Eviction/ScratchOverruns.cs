using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;

namespace Kapell.Kubelet.Eviction;

/// <summary>
/// Finds the pod whose emptyDirs, logs and container files take the last bytes or inodes of a disk that evicts for no signal. Such a pod
/// would otherwise also take the store's reserve. A pod is spared if other files have filled the disk.
/// </summary>
/// <param name="signal"><see cref="Bytes"/> or <see cref="Inodes"/>.</param>
internal sealed class ScratchOverruns(string signal)
{
    public const string Bytes = "nodefs.available", Inodes = "nodefs.inodesFree";
    private const long LastBytesMin = 128 << 20, LastInodesMin = 2000;

    /// <summary>The use of each pod at the last measurement before the disk became short; null before the first one.</summary>
    private Dictionary<string, long>? _before;

    /// <summary>The most that was free since <see cref="_before"/> was measured.</summary>
    private decimal _mostFree;

    public string Signal => signal;

    private long LastMin => signal == Inodes ? LastInodesMin : LastBytesMin;

    /// <summary>True if <see cref="Find"/> needs the pods measured: when a fortieth of the disk is gone, or it is nearly full.</summary>
    public bool WantsSizes(NodeSignal disk)
    {
        _mostFree = Math.Max(_mostFree, disk.Available);
        bool hasShrunk = !IsShort(disk) && _mostFree - disk.Available > disk.Capacity / 40;
        return disk.Capacity > 0 && (_before is null || hasShrunk || IsNearlyFull(disk));
    }

    public (Pod Pod, Termination Verdict)? Find(IReadOnlyList<PodConsumption> pods, NodeSignal disk)
    {
        if (_before is null || !IsShort(disk))
        {
            (_before, _mostFree) = (pods.ToDictionary(static use => use.Pod.Uid, UseOf), disk.Available);
        }

        PodConsumption[] growing = [.. pods.Where(use => !use.Pod.IsCritical && GrowthOf(use) > 0)];
        if (!IsNearlyFull(disk) || growing.MaxBy(GrowthOf) is not { } largest)
        {
            return null;
        }

        // The replicas of one workload may each stay small, and so does all growth after a restart on a short disk.
        (decimal much, decimal together) = (Math.Max(disk.Available, disk.Capacity / 20), growing.Sum(GrowthOf));
        decimal enough = disk.Available < LastMin ? Math.Max(disk.Available, LastMin / 2) : much;
        bool areAllTheCause = together > enough && together >= (_mostFree - disk.Available) / 2;
        if (GrowthOf(largest) <= much && !areAllTheCause)
        {
            return null;
        }

        string amount = signal == Inodes ? $"{UseOf(largest)} files" : $"{UseOf(largest) >> 20} MiB";
        string message = $"The pod's emptyDirs, logs and container files hold {amount}, and have nearly filled the node's disk. ";
        return (largest.Pod, new Termination("Evicted", message, GraceSeconds: 0, IsDisruption: true, FreesDisk: true));
    }

    private long UseOf(PodConsumption use) => signal == Inodes ? use.Storage.Total.Inodes : use.Storage.Total.Bytes;

    private decimal GrowthOf(PodConsumption use)
    {
        decimal requested = signal == Inodes ? 0 : ResourceSettings.Request(use.Pod, "ephemeral-storage");
        return UseOf(use) - Math.Max(_before?.GetValueOrDefault(use.Pod.Uid) ?? 0, requested);
    }

    private bool IsShort(NodeSignal disk) => disk.Available < disk.Capacity / 5 || IsNearlyFull(disk);

    private bool IsNearlyFull(NodeSignal disk) => disk.Available < Math.Max(disk.Capacity / 20, LastMin);
}
