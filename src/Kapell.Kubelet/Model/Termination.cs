namespace Kapell.Kubelet.Model;

/// <summary>The kubelet's decision to end a pod for good, with what the failed pod shows.</summary>
/// <param name="GraceSeconds">Null: the pod's own grace period.</param>
/// <param name="IsDisruption">The node is the cause, not the pod: the pod gets the condition DisruptionTarget.</param>
/// <param name="FreesDisk">The pod's containers and logs are removed too, and not only when the pod is deleted.</param>
internal sealed record Termination(string Reason, string Message, long? GraceSeconds = null, bool IsDisruption = false,
    bool FreesDisk = false);
