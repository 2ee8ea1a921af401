using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;

namespace Kapell.Kubelet.Eviction;

/// <summary>
/// Finds the pod whose emptyDirs, logs and container files take the last room of a disk that evicts for no signal. Such a pod would
/// otherwise also take the store's reserve. A pod is spared if other files have filled the disk.
/// </summary>
internal sealed class ScratchOverruns
{
    private const long LastRoomMin = 128 << 20;
    private static readonly TimeSpan Young = TimeSpan.FromHours(1);

    /// <summary>The bytes of each older pod when the disk became short; null while it is not.</summary>
    private Dictionary<string, long>? _before;

    /// <summary>True if <see cref="Find"/> needs the pods measured: when the disk becomes short, and while it is nearly full.</summary>
    public bool WantsSizes(NodeSignal disk)
    {
        if (disk.Available >= disk.Capacity / 5 && !IsNearlyFull(disk))
        {
            _before = null;
            return false;
        }

        return _before is null || IsNearlyFull(disk);
    }

    public (Pod Pod, Termination Verdict)? Find(IReadOnlyList<PodConsumption> pods, NodeSignal disk, DateTimeOffset now)
    {
        // A young pod may have filled the disk between two looks. One from the future is older than a jump of the clock.
        bool IsOld(Pod pod) => KubeTime.TryParse(pod.Object.Metadata.Text("creationTimestamp"), out DateTimeOffset at)
            && (now - at).Duration() > Young;
        _before ??= pods.Where(use => IsOld(use.Pod)).ToDictionary(static use => use.Pod.Uid, static use => use.Storage.Total.Bytes);
        decimal GrowthOf(PodConsumption use) => use.Storage.Total.Bytes
            - Math.Max(_before.GetValueOrDefault(use.Pod.Uid), ResourceSettings.Request(use.Pod, "ephemeral-storage"));
        if (!IsNearlyFull(disk) || pods.Where(static use => !use.Pod.IsCritical).MaxBy(GrowthOf) is not { } largest
            || GrowthOf(largest) <= Math.Max(disk.Available, disk.Capacity / 20))
        {
            return null;
        }

        string message = $"The pod's emptyDirs, logs and container files hold {largest.Storage.Total.Bytes >> 20} MiB, and have nearly "
            + "filled the node's disk. ";
        return (largest.Pod, new Termination("Evicted", message, GraceSeconds: 0, IsDisruption: true, FreesDisk: true));
    }

    private static bool IsNearlyFull(NodeSignal disk) => disk.Available < Math.Max(disk.Capacity / 20, LastRoomMin);
}
