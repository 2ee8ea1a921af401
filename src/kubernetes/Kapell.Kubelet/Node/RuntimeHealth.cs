namespace Kapell.Kubelet.Node;

/// <summary>The container runtime's health, as reported in the node's Ready condition.</summary>
/// <param name="NotReadyMessage">Why the node is not ready; empty if it is.</param>
internal sealed record RuntimeHealth(bool Ready, string NotReadyMessage, string Name, string Version);
