using System.Text.Json;
using System.Text.Json.Nodes;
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
    /// <param name="node">
    /// If not null, the volume's node affinity must match this node. If null, the volumes with the fewest access modes are tried first.
    /// </param>
    /// <returns>A volume reserved for the claim, otherwise the smallest matching available volume, otherwise null.</returns>
    public static KubeObject? Best(KubeObject claim, IEnumerable<KubeObject> volumes, KubeObject? node)
    {
        LabelSelector selector = LabelSelector.Everything;
        if (claim.Spec.Has("selector") && !LabelSelector.TryFromJson(claim.Spec.Get("selector"), out selector, out _))
        {
            return null;
        }

        bool IsReached(KubeObject volume) => node is null || ReachedFrom(volume, node);

        bool IsCandidate(KubeObject volume)
        {
            if (volume.Spec.Has("claimRef"))
            {
                return IsReservedFor(volume, claim) && Mismatch(volume, claim, comparesClass: false) is null;
            }

            return volume.Status.Text("phase") == "Available" && Mismatch(volume, claim) is null && selector.Matches(volume.Labels)
                && IsReached(volume);
        }

        KubeObject? best = volumes.Where(IsCandidate)
            .OrderBy(v => node is null ? AccessModes(v).Distinct().Count() : 0)
            .ThenByDescending(static v => v.Spec.Has("claimRef"))
            .ThenBy(static v => SizeOf(v.Spec.Get("capacity")))
            .FirstOrDefault();
        return best is not null && IsReached(best) ? best : null;
    }

    /// <summary>Returns why a volume cannot serve a claim, or null if it can.</summary>
    public static string? Mismatch(KubeObject volume, KubeObject claim) => Mismatch(volume, claim, comparesClass: true);

    /// <summary>Returns a copy of the volume whose claimRef is the claim.</summary>
    public static JsonObject BoundTo(KubeObject volume, KubeObject claim)
    {
        JsonObject json = volume.ToNode();
        if (!IsReservedFor(volume, claim))
        {
            json.ObjectOrNew("metadata").ObjectOrNew("annotations")[VolumeAnnotations.BoundByController] = "yes";
        }

        json.ObjectOrNew("spec")["claimRef"] = new JsonObject
        {
            ["apiVersion"] = "v1",
            ["kind"] = "PersistentVolumeClaim",
            ["namespace"] = claim.Namespace,
            ["name"] = claim.Name,
            ["uid"] = claim.Uid,
            ["resourceVersion"] = claim.ResourceVersion,
        };
        return json;
    }

    /// <summary>Returns the <c>storage</c> quantity of a resource list; zero if it is absent or invalid.</summary>
    public static Quantity SizeOf(JsonElement amounts) =>
        Quantity.TryParse(amounts.Text("storage"), out Quantity size) ? size : Quantity.Zero;

    private static string? Mismatch(KubeObject volume, KubeObject claim, bool comparesClass)
    {
        if (volume.IsDeleting)
        {
            return $"the volume is marked for deletion \"{volume.Name}\"";
        }

        if (SizeOf(volume.Spec.Get("capacity")).CompareTo(SizeOf(claim.Spec.Get("resources", "requests"))) < 0)
        {
            return "requested PV is too small";
        }

        if (comparesClass && (ClassOf(volume) ?? "") != (ClassOf(claim) ?? ""))
        {
            return "storageClassName does not match";
        }

        if (volume.Spec.Text(Attributes) != claim.Spec.Text(Attributes))
        {
            return "volumeAttributesClassName does not match";
        }

        if (Mode(volume) != Mode(claim))
        {
            return "incompatible volumeMode";
        }

        return AccessModes(claim).Except(AccessModes(volume)).Any() ? "incompatible accessMode" : null;
    }

    private static IEnumerable<string?> AccessModes(KubeObject o) => o.Spec.Items("accessModes").Select(static m => m.GetString());

    private static string Mode(KubeObject o) => o.Spec.Text("volumeMode") is { Length: > 0 } mode ? mode : "Filesystem";
}
