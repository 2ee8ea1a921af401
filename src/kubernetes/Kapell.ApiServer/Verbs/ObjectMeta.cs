using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Kinds;
using Kapell.Machinery;

namespace Kapell.ApiServer.Verbs;

/// <summary>Manages the fields of <c>metadata</c> that the server owns.</summary>
/// <remarks>Kubernetes: apiserver/pkg/registry/rest meta.go, create.go, update.go</remarks>
internal static class ObjectMeta
{
    private static readonly string[] OwnerFields = ["uid", "apiVersion", "kind", "name", "controller", "blockOwnerDeletion"];

    public const string OrphanFinalizer = "orphan";
    public const string ForegroundFinalizer = "foregroundDeletion";
    private const int NameMax = 63;
    private const int SuffixLength = 5;

    public static JsonObject Of(JsonObject obj)
    {
        if (obj["metadata"] is JsonObject metadata)
        {
            return metadata;
        }

        JsonObject made = [];
        obj["metadata"] = made;
        return made;
    }

    /// <summary>Removes the fields that a client must not set on create.</summary>
    public static void WipeSystemFields(JsonObject metadata)
    {
        foreach (string field in (ReadOnlySpan<string>)["creationTimestamp", "uid", "deletionTimestamp", "deletionGracePeriodSeconds",
            "selfLink"])
        {
            metadata.Remove(field);
        }
    }

    /// <exception cref="StatusException">400: the body's namespace differs from the URL's.</exception>
    public static void EnsureNamespace(JsonObject metadata, ResourceDefinition definition, string requested)
    {
        string own = metadata.Text("namespace");
        if (!definition.Namespaced)
        {
            metadata.Remove("namespace");
            return;
        }

        if (own.Length > 0 && own != requested)
        {
            throw new StatusException(
                Status.BadRequest("the namespace of the provided object does not match the namespace sent on the request"));
        }

        metadata["namespace"] = requested;
    }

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
    public static void CarryOver(JsonObject metadata, JsonObject old)
    {
        if (metadata.Text("uid").Length == 0)
        {
            Copy(metadata, old, "uid");
        }

        Copy(metadata, old, "creationTimestamp");
        if (old["deletionTimestamp"] is not null)
        {
            Copy(metadata, old, "deletionTimestamp");
        }

        if (metadata["deletionGracePeriodSeconds"] is null)
        {
            Copy(metadata, old, "deletionGracePeriodSeconds");
        }

        metadata.Remove("selfLink");
    }

    public static void Copy(JsonObject to, JsonObject from, string field)
    {
        if (from[field] is { } value)
        {
            to[field] = value.DeepClone();
        }
        else
        {
            to.Remove(field);
        }
    }

    public static NameCheck NameCheckOf(ResourceDefinition definition) => definition.NameRule switch
    {
        NameRule.Dns1123Label => NameChecks.Dns1123Label,
        NameRule.Dns1035Label => NameChecks.Dns1035Label,
        NameRule.PathSegment => NameChecks.PathSegment,
        _ => NameChecks.Dns1123Subdomain,
    };

    public static List<string> Finalizers(JsonObject metadata) =>
        (metadata["finalizers"] as JsonArray)?.Select(f => f.AsText() ?? "").ToList() ?? [];

    public static void SetFinalizers(JsonObject metadata, IReadOnlyList<string> finalizers)
    {
        if (finalizers.Count == 0)
        {
            metadata.Remove("finalizers");
            return;
        }

        JsonArray array = [];
        foreach (string finalizer in finalizers)
        {
            array.Add((JsonNode)JsonValue.Create(finalizer));
        }

        metadata["finalizers"] = array;
    }

    /// <summary>Checks that the finalizers of a built-in kind are domain-qualified or standard.</summary>
    /// <remarks>Kubernetes: pkg/apis/core/validation validateKubeFinalizerName</remarks>
    public static void KubeFinalizers(List<FieldError> errors, JsonObject metadata, ResourceDefinition definition)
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
    public static void ChangedGenerateName(List<FieldError> errors, JsonObject metadata, JsonObject old, VerbRequest request)
    {
        string prefix = metadata.Text("generateName");
        if (prefix.Length == 0 || prefix == old.Text("generateName"))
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
    public static string? DropOwnersSaidTwice(JsonObject metadata)
    {
        if (metadata["ownerReferences"] is not JsonArray { Count: > 1 } owners)
        {
            return null;
        }

        List<JsonNode?> kept = [];
        List<string> dropped = [];
        HashSet<string> seen = new(StringComparer.Ordinal);
        foreach (JsonNode? owner in owners)
        {
            // Compare by all fields of an owner reference, in a fixed order.
            if (seen.Add(string.Join('\n', OwnerFields.Select(f => (owner as JsonObject)?[f]?.ToJsonString()))))
            {
                kept.Add(owner);
            }
            else
            {
                dropped.Add((owner as JsonObject).Text("uid"));
            }
        }

        if (dropped.Count == 0)
        {
            return null;
        }

        metadata["ownerReferences"] = new JsonArray([.. kept.Select(k => k?.DeepClone())]);
        return ".metadata.ownerReferences contains duplicate entries; API server dedups owner references in 1.20+, and may reject such "
            + "requests as early as 1.24; please fix your requests; duplicate UID(s) observed: " + string.Join(", ", dropped);
    }
}
