using System.Text.Json;
using Kapell.Core.Nodes;
using Kapell.Machinery;

namespace Kapell.Core.Volumes;

/// <summary>Matches PersistentVolumes to claims. Shared by the scheduler and the volume binder.</summary>
/// <remarks>Kubernetes: staging/src/k8s.io/component-helpers/storage/volume</remarks>
public static class VolumeMatch
{
    private const string Attributes = "volumeAttributesClassName";

    /// <summary>Returns the storage class of a claim or volume; null if it is unset, which differs from an empty name.</summary>
    public static string? ClassOf(KubeObject o) => o.Annotations.TryGetValue(VolumeAnnotations.OldClass, out string? old) ? old
        : o.Spec.Has("storageClassName") ? o.Spec.Text("storageClassName") : null;

    /// <summary>True if the claim names a volume and the binder has marked the binding as completed.</summary>
    public static bool IsBound(KubeObject claim) =>
        claim.Spec.Text("volumeName").Length > 0 && claim.Annotations.ContainsKey(VolumeAnnotations.BindCompleted);

    /// <summary>True if the storage class delays binding until a node is selected (WaitForFirstConsumer).</summary>
    public static bool WaitsForPod(KubeObject? storageClass) => storageClass?.Root.Text("volumeBindingMode") == "WaitForFirstConsumer";

    /// <summary>True if the volume has no required node affinity or the node matches it.</summary>
    public static bool ReachedFrom(KubeObject volume, KubeObject node)
    {
        JsonElement required = volume.Spec.Get("nodeAffinity", "required");
        return required.ValueKind != JsonValueKind.Object
            || required.Items("nodeSelectorTerms").Any(t => NodeSelectorTerm.From(t).Matches(node));
    }

    /// <summary>True if the volume's claimRef points to this claim. A claimRef without a UID matches by name.</summary>
    public static bool IsReservedFor(KubeObject volume, KubeObject claim)
    {
        JsonElement reference = volume.Spec.Get("claimRef");
        return reference.ValueKind == JsonValueKind.Object && reference.Text("name") == claim.Name
            && reference.Text("namespace") == claim.Namespace
            && (reference.Text("uid").Length == 0 || reference.Text("uid") == claim.Uid);
    }

    /// <summary>Finds the best volume for a claim.</summary>
    /// <param name="node">If not null, the volume's node affinity must match this node.</param>
    /// <returns>A volume reserved for the claim, otherwise the smallest matching available volume, otherwise null.</returns>
    public static KubeObject? Best(KubeObject claim, IEnumerable<KubeObject> volumes, KubeObject? node)
    {
        Quantity wanted = SizeOf(claim.Spec.Get("resources", "requests"));
        string[] modes = [.. claim.Spec.Items("accessModes").Select(m => m.GetString() ?? "")];
        string mode = Mode(claim);
        string storageClass = ClassOf(claim) ?? "";
        LabelSelector selector = claim.Spec.Has("selector")
            && LabelSelector.TryFromJson(claim.Spec.Get("selector"), out LabelSelector parsed, out _) ? parsed : LabelSelector.Everything;
        KubeObject? best = null;
        foreach (KubeObject volume in volumes)
        {
            if (volume.IsDeleting || Mode(volume) != mode || (node is not null && !ReachedFrom(volume, node)))
            {
                continue;
            }

            bool isLarge = SizeOf(volume.Spec.Get("capacity")).CompareTo(wanted) >= 0;
            if (IsReservedFor(volume, claim))
            {
                if (isLarge)
                {
                    return volume;
                }

                continue;
            }

            bool isFree = !volume.Spec.Has("claimRef") && volume.Status.Text("phase") == "Available";
            if (isFree && isLarge && (ClassOf(volume) ?? "") == storageClass && volume.Spec.Text(Attributes) == claim.Spec.Text(Attributes)
                && selector.Matches(volume.Labels)
                && modes.All(m => volume.Spec.Items("accessModes").Any(v => v.GetString() == m))
                && (best is null || SizeOf(volume.Spec.Get("capacity")).CompareTo(SizeOf(best.Spec.Get("capacity"))) < 0))
            {
                best = volume;
            }
        }

        return best;
    }

    /// <summary>Returns the <c>storage</c> quantity of a resource list; zero if it is absent or invalid.</summary>
    public static Quantity SizeOf(JsonElement amounts) =>
        Quantity.TryParse(amounts.Text("storage"), out Quantity size) ? size : Quantity.Zero;

    private static string Mode(KubeObject o) => o.Spec.Text("volumeMode") is { Length: > 0 } mode ? mode : "Filesystem";
}
