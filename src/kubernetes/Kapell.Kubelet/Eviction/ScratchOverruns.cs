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

    /// <summary>The use of each pod from which its growth counts; null before the first measurement.</summary>
    private Dictionary<string, long>? _before;

    /// <summary>The most that was free since <see cref="_before"/> was measured, and since the last measurement.</summary>
    private decimal _mostFree, _lastFree;

    public string Signal => signal;

    private long LastMin => signal == Inodes ? LastInodesMin : LastBytesMin;

    /// <summary>True if <see cref="Find"/> needs the pods measured: when a fortieth of the disk is gone, or it is nearly full.</summary>
    public bool WantsSizes(NodeSignal disk)
    {
        (_mostFree, _lastFree) = (Math.Max(_mostFree, disk.Available), Math.Max(_lastFree, disk.Available));
        return disk.Capacity > 0 && (_before is null || _lastFree - disk.Available > disk.Capacity / 40 || IsNearlyFull(disk));
    }

    public (Pod Pod, Termination Verdict)? Find(IReadOnlyList<PodConsumption> pods, NodeSignal disk)
    {
        // The growths count together, because the replicas of one workload may each stay small.
        decimal GrowthOf(PodConsumption use) => UseOf(use) - Math.Max(BaselineOf(use), Allowance(use, disk));
        PodConsumption[] growing = [.. pods.Where(use => !use.Pod.IsCritical && GrowthOf(use) > 0)];
        decimal grown = growing.Sum(GrowthOf), withRequests = pods.Sum(use => Math.Max(0, UseOf(use) - BaselineOf(use)));
        bool haveOthersTakenMore = _mostFree - disk.Available > Math.Max(2 * withRequests, LastMin / 4);
        _lastFree = disk.Available;
        if (_before is null || !IsShort(disk) || haveOthersTakenMore)
        {
            (_before, _mostFree) = (pods.ToDictionary(static use => use.Pod.Uid, UseOf), disk.Available);
            return null;
        }

        decimal much = Math.Max(disk.Available, disk.Available < LastMin ? LastMin / 2 : disk.Capacity / 20);
        if (!IsNearlyFull(disk) || grown <= much || growing.MaxBy(GrowthOf) is not { } largest)
        {
            return null;
        }

        string amount = signal == Inodes ? $"{UseOf(largest)} files" : $"{UseOf(largest) >> 20} MiB";
        string message = $"The pod's emptyDirs, logs and container files hold {amount}, and have nearly filled the node's disk. ";
        return (largest.Pod, new Termination("Evicted", message, GraceSeconds: 0, IsDisruption: true, FreesDisk: true));
    }

    private long UseOf(PodConsumption use) =>
        signal == Inodes ? (use.Storage.Total + use.Unlinked).Inodes : (use.Storage.Total + use.Unlinked).Bytes;

    private long BaselineOf(PodConsumption use) => _before?.GetValueOrDefault(use.Pod.Uid) ?? 0;

    /// <summary>A pod may use what it has requested, except for the last room.</summary>
    private decimal Allowance(PodConsumption use, NodeSignal disk) =>
        signal == Inodes || disk.Available < LastMin ? 0 : ResourceSettings.Request(use.Pod, "ephemeral-storage");

    private bool IsShort(NodeSignal disk) => disk.Available < disk.Capacity / 5 || IsNearlyFull(disk);

    private bool IsNearlyFull(NodeSignal disk) => disk.Available < Math.Max(disk.Capacity / 20, LastMin);
}
