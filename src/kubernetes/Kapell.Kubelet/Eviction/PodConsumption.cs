using Kapell.Kubelet.Model;
using Kapell.Kubelet.Usage;

namespace Kapell.Kubelet.Eviction;

/// <summary>A pod's usage of the resources that can trigger eviction.</summary>
/// <param name="MemoryBytes">The working set of the whole pod, including tmpfs volumes.</param>
/// <param name="ContainerMemory">The working set of each running container.</param>
internal sealed record PodConsumption(
    Pod Pod, decimal MemoryBytes, IReadOnlyDictionary<string, decimal> ContainerMemory, long Processes, PodStorage Storage)
{
    /// <summary>The deleted files of its emptyDirs and containers that are still open. As in upstream, no limit counts them.</summary>
    public StorageUse Unlinked { get; init; }
}
