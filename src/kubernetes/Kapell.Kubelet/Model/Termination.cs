namespace Kapell.Kubelet.Model;

/// <summary>The kubelet's decision to terminate a pod permanently, with the reason and message for its Failed status.</summary>
/// <param name="GraceSeconds">The grace period; null to use the pod's own.</param>
/// <param name="IsDisruption">True if the node is the cause, not the pod: the pod gets the DisruptionTarget condition.</param>
/// <param name="FreesDisk">True to remove the pod's containers and logs now, instead of when the pod is deleted.</param>
internal sealed record Termination(string Reason, string Message, long? GraceSeconds = null, bool IsDisruption = false,
    bool FreesDisk = false);
