namespace Kapell.Kubelet.Model;

/// <summary>The time that pods of this priority, up to that of the next stage, get to stop when the node shuts down.</summary>
internal sealed record ShutdownStage(long Priority, TimeSpan Grace);
