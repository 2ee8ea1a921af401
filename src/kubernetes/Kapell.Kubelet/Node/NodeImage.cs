namespace Kapell.Kubelet.Node;

/// <summary>One image as the node's status lists it.</summary>
internal sealed record NodeImage(IReadOnlyList<string> Names, long SizeBytes);
