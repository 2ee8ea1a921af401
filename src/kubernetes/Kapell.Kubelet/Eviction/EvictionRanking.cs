using System.Globalization;
using System.Text;
using Kapell.Core.Pods;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Usage;
using Kapell.Machinery;

namespace Kapell.Kubelet.Eviction;

/// <summary>Pure functions that rank pods for eviction and build the eviction message.</summary>
/// <remarks>Kubernetes: pkg/kubelet/eviction/helpers.go</remarks>
internal static class EvictionRanking
{
    private const string Storage = "ephemeral-storage";

    /// <summary>
    /// Orders pods for eviction: first those whose usage exceeds their requests, then by lower priority, then by greater excess. The QoS
    /// class matters only indirectly: BestEffort pods request nothing, and Guaranteed pods cannot exceed their memory requests.
    /// </summary>
    /// <param name="ownImageDisk">True if images and writable layers are on a separate file system (imagefs) from logs and volumes.</param>
    public static IEnumerable<PodConsumption> Rank(IEnumerable<PodConsumption> pods, string signal, bool ownImageDisk) => pods
        .Where(static p => !p.Pod.IsCritical).Select(p => (Use: p, Excess: Excess(p, signal, ownImageDisk)))
        .OrderBy(p => signal != EvictionThresholds.Pids && p.Excess <= 0).ThenBy(static p => p.Use.Pod.Priority)
        .ThenByDescending(static p => p.Excess).ThenBy(static p => p.Use.Pod.Uid, StringComparer.Ordinal).Select(static p => p.Use);

    public static string ResourceOf(string signal) => signal switch
    {
        EvictionThresholds.Memory or EvictionThresholds.PodMemory => "memory",
        EvictionThresholds.Pids => "pids",
        _ => signal.EndsWith(".inodesFree", StringComparison.Ordinal) ? "inodes" : Storage,
    };

    public static Termination Verdict(PodConsumption victim, Threshold threshold, NodeSignal left, int graceSecondsMax)
    {
        string resource = ResourceOf(threshold.Signal);
        StringBuilder message = new($"The node was low on resource: {resource}. ");
        message.Append($"Threshold quantity: {Text(threshold.Amount.Of(left.Capacity))}, available: {Text(left.Available)}. ");
        foreach (ContainerSpec container in resource is "memory" or Storage ? victim.Pod.AllContainers : [])
        {
            decimal request = ResourceAmounts.Of(container.Json.Get("resources", "requests"), resource);
            decimal used = resource == Storage ? victim.Storage.OfContainer(container.Name).Bytes
                : victim.ContainerMemory.GetValueOrDefault(container.Name);
            if (used > request)
            {
                message.Append($"Container {container.Name} was using {Text(used)}, request is {Text(request)}, ");
                message.Append($"has larger consumption of {resource}. ");
            }
        }

        long grace = threshold.Grace is null ? 0
            : graceSecondsMax < 0 ? victim.Pod.GracePeriodSeconds : Math.Min(graceSecondsMax, victim.Pod.GracePeriodSeconds);
        return new Termination("Evicted", message.ToString(), grace, IsDisruption: true, FreesDisk: threshold.Condition == "DiskPressure");
    }

    public static bool HasStorageLimit(Pod pod) => !pod.IsCritical && pod.AllContainers.Any(static c => StorageLimit(c) > 0);

    /// <summary>The eviction of a pod that exceeds its own limit of ephemeral storage, or null.</summary>
    public static Termination? OverStorageLimit(Pod pod, PodStorage storage)
    {
        decimal limit = ResourceAmounts.Of(PodAmounts.Limits(pod.Spec), Storage);
        string? message = limit > 0 && storage.Total.Bytes > limit
            ? $"Pod ephemeral local storage usage exceeds the total limit of containers {Text(limit)}. "
            : pod.AllContainers.FirstOrDefault(c => StorageLimit(c) > 0 && storage.OfContainer(c.Name).Bytes > StorageLimit(c)) is { } over
                ? $"Container {over.Name} exceeded its local ephemeral storage limit \"{Text(StorageLimit(over))}\". "
                : null;
        return message is null ? null : new Termination("Evicted", message, GraceSeconds: 0, FreesDisk: true);
    }

    private static decimal StorageLimit(ContainerSpec container) => ResourceAmounts.Of(container.Json.Get("resources", "limits"), Storage);

    private static decimal Excess(PodConsumption use, string signal, bool ownImageDisk)
    {
        StorageUse layers = StorageUse.Sum(use.Storage.Layers.Values);
        StorageUse disk = !ownImageDisk ? use.Storage.Total : signal.StartsWith("imagefs", StringComparison.Ordinal) ? layers
            : StorageUse.Sum([.. use.Storage.Logs.Values, .. use.Storage.Volumes.Values]);
        return ResourceOf(signal) switch
        {
            "memory" => use.MemoryBytes - ResourceSettings.Request(use.Pod, "memory"),
            "pids" => use.Processes,
            "inodes" => disk.Inodes,
            _ => disk.Bytes - ResourceSettings.Request(use.Pod, Storage),
        };
    }

    // Formats like a Quantity: with the largest binary suffix that leaves an integer.
    private static string Text(decimal amount)
    {
        long whole = ResourceAmounts.Whole(amount);
        int steps = 0;
        for (; whole != 0 && whole % 1024 == 0; whole /= 1024)
        {
            steps++;
        }

        return whole.ToString(CultureInfo.InvariantCulture) + (steps == 0 ? "" : $"{"KMGTPE"[steps - 1]}i");
    }
}
