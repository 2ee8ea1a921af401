namespace Kapell.Core.Devices;

/// <summary>The finalizer and annotation that the scheduler and the resource claim controller set on ResourceClaims.</summary>
public static class ClaimMarks
{
    /// <summary>The finalizer that keeps an allocated claim from being deleted while it is in use.</summary>
    public const string Finalizer = "resource.kubernetes.io/delete-protection";

    /// <summary>Annotation of a claim generated from a template: the name of its entry in the pod's resourceClaims.</summary>
    public const string PodClaimName = "resource.kubernetes.io/pod-claim-name";
}
