using Kapell.Kubelet.Model;
using Kapell.Kubelet.Usage;

namespace Kapell.Kubelet.Eviction;

/// <summary>What a pod uses of the resources that can run out.</summary>
/// <param name="MemoryBytes">The working set of the whole pod, volumes in memory included.</param>
/// <param name="ContainerMemory">The working set of each running container.</param>
internal sealed record PodConsumption(
    Pod Pod, decimal MemoryBytes, IReadOnlyDictionary<string, decimal> ContainerMemory, long Processes, PodStorage Storage);
