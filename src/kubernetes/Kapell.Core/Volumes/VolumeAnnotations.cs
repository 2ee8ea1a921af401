using Kapell.Machinery;

namespace Kapell.Core.Volumes;

/// <summary>The annotations with which the scheduler, the volume binder and provisioners coordinate the binding of a claim.</summary>
public static class VolumeAnnotations
{
    /// <summary>On a claim: the node that the scheduler has chosen for its first pod.</summary>
    public const string SelectedNode = "volume.kubernetes.io/selected-node";

    /// <summary>On a claim: the provisioner that must create its volume.</summary>
    public const string Provisioner = "volume.kubernetes.io/storage-provisioner";

    /// <summary>On a claim: the beta form of the provisioner annotation, for older provisioners.</summary>
    public const string OldProvisioner = "volume.beta.kubernetes.io/storage-provisioner";

    /// <summary>On a claim: binding was completed. If its volume then disappears, the claim becomes Lost.</summary>
    public const string BindCompleted = "pv.kubernetes.io/bind-completed";

    /// <summary>On a claim or volume: the binder, not a user, made the binding, so the binder may undo it.</summary>
    public const string BoundByController = "pv.kubernetes.io/bound-by-controller";

    /// <summary>On a volume: the provisioner that created it and is responsible for deleting it.</summary>
    public const string ProvisionedBy = "pv.kubernetes.io/provisioned-by";

    /// <summary>On a storage class: claims without a class get this one.</summary>
    public const string DefaultClass = "storageclass.kubernetes.io/is-default-class";

    /// <summary>On a claim or volume: the beta annotation for the storage class, which predates spec.storageClassName.</summary>
    public const string OldClass = "volume.beta.kubernetes.io/storage-class";

    /// <summary>True for a storage class with <see cref="DefaultClass"/> or its beta form.</summary>
    public static bool IsDefaultClass(IReadOnlyDictionary<string, string> annotations) =>
        annotations.GetValueOrDefault(DefaultClass) == "true"
        || annotations.GetValueOrDefault("storageclass.beta.kubernetes.io/is-default-class") == "true";

    /// <summary>Returns the name of the default storage class, or null. If there are several, the newest wins.</summary>
    public static string? DefaultClassOf(IEnumerable<KubeObject> classes) => classes.Where(static c => IsDefaultClass(c.Annotations))
        .OrderByDescending(static c => c.Metadata.Text("creationTimestamp"), StringComparer.Ordinal)
        .ThenBy(static c => c.Name, StringComparer.Ordinal).FirstOrDefault()?.Name;
}
