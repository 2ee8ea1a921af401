namespace Kapell.Kubelet.Model;

/// <summary>A stage of graceful node shutdown: the grace period of pods from this priority up to the next stage's.</summary>
internal sealed record ShutdownStage(long Priority, TimeSpan Grace);
