using Kapell.Machinery;

namespace Kapell.Core.Volumes;

/// <summary>The annotations by which scheduler, binder and provisioners tell one another how far a claim is.</summary>
public static class VolumeAnnotations
{
    /// <summary>On a claim: the node that the scheduler has chosen for its first pod.</summary>
    public const string SelectedNode = "volume.kubernetes.io/selected-node";

    /// <summary>On a claim: who shall make a volume for it.</summary>
    public const string Provisioner = "volume.kubernetes.io/storage-provisioner";

    /// <summary>The same, for provisioners of old.</summary>
    public const string OldProvisioner = "volume.beta.kubernetes.io/storage-provisioner";

    /// <summary>On a claim: it had a volume once, so one that is gone is lost.</summary>
    public const string BindCompleted = "pv.kubernetes.io/bind-completed";

    /// <summary>On both: the binder chose the other side, so it may undo that.</summary>
    public const string BoundByController = "pv.kubernetes.io/bound-by-controller";

    /// <summary>On a volume: who made it, and so who may delete it.</summary>
    public const string ProvisionedBy = "pv.kubernetes.io/provisioned-by";

    /// <summary>On a storage class: claims without a class get this one.</summary>
    public const string DefaultClass = "storageclass.kubernetes.io/is-default-class";

    /// <summary>The storage class of old claims and volumes.</summary>
    public const string OldClass = "volume.beta.kubernetes.io/storage-class";

    /// <summary>True for a storage class with <see cref="DefaultClass"/> or its beta form.</summary>
    public static bool IsDefaultClass(IReadOnlyDictionary<string, string> annotations) =>
        annotations.GetValueOrDefault(DefaultClass) == "true"
        || annotations.GetValueOrDefault("storageclass.beta.kubernetes.io/is-default-class") == "true";

    /// <summary>The storage class for claims that name none. Of several default classes the newest counts.</summary>
    public static string? DefaultClassOf(IEnumerable<KubeObject> classes) => classes.Where(static c => IsDefaultClass(c.Annotations))
        .OrderByDescending(static c => c.Metadata.Text("creationTimestamp"), StringComparer.Ordinal)
        .ThenBy(static c => c.Name, StringComparer.Ordinal).FirstOrDefault()?.Name;
}
