using System.Text;
using Kapell.ApiServer.Registry;
using Kapell.Kinds;
using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Verbs;

/// <summary>Manages the fields of <c>metadata</c> that the server owns.</summary>
/// <remarks>Kubernetes: apiserver/pkg/registry/rest meta.go, create.go, update.go</remarks>
internal static class ObjectMeta
{
    public const string OrphanFinalizer = "orphan";
    public const string ForegroundFinalizer = "foregroundDeletion";
    private const int NameMax = 63;
    private const int SuffixLength = 5;

    /// <summary>Removes the fields that a client must not set on create.</summary>
    public static void WipeSystemFields(ObjectMetaView metadata)
    {
        metadata.CreationTimestamp.Json.Remove();
        metadata.Uid.Json.Remove();
        metadata.DeletionTimestamp.Json.Remove();
        metadata.DeletionGracePeriodSeconds.Json.Remove();
        metadata.SelfLink.Json.Remove();
    }

    public static void SetKind(IndexedObject obj, ResourceDefinition definition)
    {
        obj.Root.FieldOrNull("apiVersion").Set(definition.GroupVersionKind.ApiVersion);
        obj.Root.FieldOrNull("kind").Set(definition.Kind);
    }

    /// <exception cref="StatusException">400: the body's namespace differs from the URL's.</exception>
    public static void EnsureNamespace(ObjectMetaView metadata, ResourceDefinition definition, string requested)
    {
        if (definition.Namespaced)
        {
            metadata.Namespace.Set(NamespaceOf(metadata.Namespace, requested));
        }
        else
        {
            metadata.Namespace.Json.Remove();
        }
    }

    /// <inheritdoc cref="EnsureNamespace"/>
    public static string NamespaceOf(string own, string requested) => own.Length == 0 || own == requested ? requested
        : throw new StatusException(
            Status.BadRequest("the namespace of the provided object does not match the namespace sent on the request"));

    public static string GenerateName(string prefix, Func<int, int> below)
    {
        // No vowels or look-alike characters, so that suffixes form no words.
        // Kubernetes: apimachinery/pkg/util/rand
        const string Letters = "bcdfghjklmnpqrstvwxz2456789";
        Span<char> suffix = stackalloc char[SuffixLength];
        for (int i = 0; i < suffix.Length; i++)
        {
            suffix[i] = Letters[below(Letters.Length)];
        }

        return string.Concat(prefix.AsSpan(0, Math.Min(prefix.Length, NameMax - SuffixLength)), suffix);
    }

    /// <summary>Copies the immutable metadata fields from the stored object, so that an update may omit them.</summary>
    /// <remarks>Kubernetes: apimachinery/pkg/api/validation ValidateObjectMetaAccessorUpdate</remarks>
    public static void CarryOver(ObjectMetaView metadata, ObjectMetaView old)
    {
        if (metadata.Uid.IsEmpty)
        {
            metadata.Uid.Json.Take(old.Uid);
        }

        metadata.CreationTimestamp.Json.Take(old.CreationTimestamp);
        if (old.DeletionTimestamp.Exists)
        {
            metadata.DeletionTimestamp.Json.Take(old.DeletionTimestamp);
        }

        metadata.DeletionGracePeriodSeconds.Json.Default(old.DeletionGracePeriodSeconds);
        metadata.SelfLink.Json.Remove();
    }

    public static NameCheck NameCheckOf(ResourceDefinition definition) => definition.NameRule switch
    {
        NameRule.Dns1123Label => NameChecks.Dns1123Label,
        NameRule.Dns1035Label => NameChecks.Dns1035Label,
        NameRule.PathSegment => NameChecks.PathSegment,
        _ => NameChecks.Dns1123Subdomain,
    };

    public static List<string> Finalizers(ObjectMetaView metadata) => [.. metadata.Finalizers];

    public static void SetFinalizers(ObjectMetaView metadata, IReadOnlyList<string> finalizers)
    {
        if (finalizers.Count == 0)
        {
            metadata.Finalizers.Json.Remove();
            return;
        }

        metadata.Finalizers.Json.SetJson("[]"u8);
        foreach (string finalizer in finalizers)
        {
            metadata.Finalizers.Add().Set(finalizer);
        }
    }

    /// <summary>Checks that the finalizers of a built-in kind are domain-qualified or standard.</summary>
    /// <remarks>Kubernetes: pkg/apis/core/validation validateKubeFinalizerName</remarks>
    public static void KubeFinalizers(List<FieldError> errors, ObjectMetaView metadata, ResourceDefinition definition)
    {
        // As upstream, these kinds accept any qualified name.
        if (definition is { Custom: not null } or { Group: "", Kind: "Event" } || definition.Group is "apiextensions.k8s.io"
            or "apiregistration.k8s.io" or "admissionregistration.k8s.io" or "coordination.k8s.io" or "node.k8s.io" or "policy")
        {
            return;
        }

        int i = 0;
        foreach (string finalizer in Finalizers(metadata))
        {
            FieldPath path = FieldPath.New("metadata", "finalizers").Index(i++);
            if (!finalizer.Contains('/') && finalizer is not ("kubernetes" or OrphanFinalizer or ForegroundFinalizer))
            {
                errors.Add(FieldError.Invalid(path, finalizer, "name is neither a standard finalizer name nor is it fully qualified"));
            }
        }
    }

    /// <summary>Validates a generateName that an update sets.</summary>
    public static void ChangedGenerateName(List<FieldError> errors, ObjectMetaView metadata, ObjectMetaView old, VerbRequest request)
    {
        string prefix = metadata.GenerateName;
        if (prefix.Length == 0 || old.GenerateName == prefix)
        {
            return;
        }

        // As upstream, updates of these kinds and of subresources skip the kind's own rule for names.
        bool isLax = request.Subresource is not null || request.Definition.Custom is not null || request.Definition.Kind
            is "CronJob" or "CSIDriver" or "CustomResourceDefinition" or "DaemonSet" or "Deployment" or "DeviceTaintRule" or "Event"
            or "HorizontalPodAutoscaler" or "Lease" or "NetworkPolicy" or "PodCertificateRequest" or "PodGroup" or "PodTemplate"
            or "PriorityClass" or "ReplicaSet" or "ReplicationController" or "ResourceQuota" or "ResourceSlice" or "Service"
            or "ServiceCIDR" or "StatefulSet" or "Workload";
        NameCheck check = isLax ? NameChecks.PathSegment : NameCheckOf(request.Definition);
        Validating.Messages(errors, FieldPath.New("metadata", "generateName"), prefix, check(prefix, prefix: true));
    }

    /// <summary>Removes duplicate owner references; returns upstream's warning, or null if there were none.</summary>
    /// <remarks>Kubernetes: apiserver/pkg/endpoints/handlers dedupOwnerReferences</remarks>
    public static string? DropOwnersSaidTwice(ObjectMetaView metadata)
    {
        if (!metadata.OwnerReferences.Json.FirstItem.NextItem.IsIndexed)
        {
            return null;
        }

        List<JsonView> kept = [];
        List<string> dropped = [];
        HashSet<string> seen = new(StringComparer.Ordinal);
        foreach (OwnerReferenceView owner in metadata.OwnerReferences)
        {
            // Compare by all fields of an owner reference, in a fixed order.
            JsonView[] fields = [owner.Uid, owner.ApiVersion, owner.Kind, owner.Name, owner.Controller, owner.BlockOwnerDeletion];
            if (seen.Add(string.Join('\n', Array.ConvertAll(fields, static f => Encoding.UTF8.GetString(f.Bytes)))))
            {
                kept.Add(owner);
            }
            else
            {
                dropped.Add(owner.Uid);
            }
        }

        if (dropped.Count == 0)
        {
            return null;
        }

        metadata.OwnerReferences.Json.SetItems(kept);
        return ".metadata.ownerReferences contains duplicate entries; API server dedups owner references in 1.20+, and may reject such "
            + "requests as early as 1.24; please fix your requests; duplicate UID(s) observed: " + string.Join(", ", dropped);
    }
}
