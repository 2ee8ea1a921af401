namespace Kapell.Cluster;

/// <summary>One node of the cluster and the kubelet that runs it.</summary>
/// <param name="Flags">Flags for this kubelet, in addition to the common ones.</param>
internal sealed record LocalNode(string Name, int Port, ComponentMain Kubelet, IReadOnlyList<string> Flags);
