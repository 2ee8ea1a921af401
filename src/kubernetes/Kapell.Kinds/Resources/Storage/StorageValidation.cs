using System.Text.Json.Nodes;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Storage;

/// <summary>Validates PersistentVolumes, PersistentVolumeClaims and StorageClasses.</summary>
/// <remarks>Kubernetes: pkg/apis/core/validation, pkg/apis/storage/validation</remarks>
internal static class StorageValidation
{
    private const int ParametersMax = 512;
    private const int ParameterBytesMax = 256 * 1024;
    private const string AttributesClass = "volumeAttributesClassName";
    private static readonly FieldPath Spec = FieldPath.New("spec");

    private static readonly string[] NoSource =
    [
        "accessModes", "capacity", "claimRef", "mountOptions", "nodeAffinity", "persistentVolumeReclaimPolicy", "storageClassName",
        "volumeAttributesClassName",
        "volumeMode",
    ];

    public static List<FieldError> Claim(JsonObject o)
    {
        List<FieldError> errors = [];
        ClaimSpecValidation.Validate(errors, o.Object("spec"), Spec);
        return errors;
    }

    public static List<FieldError> ClaimUpdate(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        JsonObject now = updated.Object("spec")?.DeepClone().AsObject() ?? [];
        JsonObject before = old.Object("spec")?.DeepClone().AsObject() ?? [];
        if (before.Text("volumeName").Length == 0)
        {
            before.TakeFrom("volumeName", now);
        }

        if (MaySetClass(errors, updated, old))
        {
            before.TakeFrom("storageClassName", now);
        }

        Quantity oldSize = SizeOf(before);
        Quantity newSize = SizeOf(now);
        if (updated.Object("status").Text("phase") == "Bound" && now.Object("resources", "requests") is { } requests)
        {
            requests.TakeFrom("storage", before.Object("resources", "requests") ?? []);
            now.TakeFrom(AttributesClass, before);
        }

        JsonNode? attributes = updated.Object("spec")?[AttributesClass];
        if (attributes.AsText() is null or "" && !attributes.SameAs(before[AttributesClass])
            && old.Object("status").Has("currentVolumeAttributesClassName"))
        {
            errors.Add(FieldError.Forbidden(Spec.Child(AttributesClass), $"update to {(attributes is null ? "nil" : "empty string")} "
                + "is forbidden when status.currentVolumeAttributesClassName is not nil"));
        }

        if (!now.SameAs(before))
        {
            errors.Add(FieldError.Forbidden(
                Spec, "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims"));
        }

        _ = Quantities.TryGet(old.Object("status", "capacity"), "storage", out Quantity capacity);
        if (newSize.CompareTo(oldSize) < 0 && newSize.CompareTo(capacity) <= 0)
        {
            errors.Add(FieldError.Forbidden(Spec.Child("resources", "requests", "storage"), "field can not be less than status.capacity"));
        }

        Validating.Immutable(errors, FieldPath.New("volumeMode"), updated.Object("spec")?["volumeMode"], old.Object("spec")?["volumeMode"]);
        return errors;
    }

    /// <summary>
    /// True if an update may set the storageClassName of a claim that has none (KEP-3333). The beta annotation is immutable, unless the
    /// field takes its value over.
    /// </summary>
    private static bool MaySetClass(List<FieldError> errors, JsonObject updated, JsonObject old)
    {
        const string Key = StorageResources.ClassAnnotation;
        JsonObject? now = updated.Object("metadata", "annotations"), before = old.Object("metadata", "annotations");
        bool maySet = !old.Object("spec").Has("storageClassName")
            && (!before.Has(Key) || before![Key].SameAs(updated.Object("spec")?["storageClassName"]));
        if (!maySet || now.Has(Key))
        {
            Validating.Immutable(errors, FieldPath.New("metadata", "annotations", Key), now.Text(Key), before.Text(Key));
        }

        return maySet;
    }

    public static List<FieldError> ClaimStatus(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        JsonObject? status = updated.Object("status");
        FieldPath path = FieldPath.New("status");
        foreach (string list in (ReadOnlySpan<string>)["capacity", "allocatedResources"])
        {
            foreach (string name in status.TextMap(list).Keys)
            {
                if (Quantities.TryGet(status.Object(list), name, out Quantity quantity))
                {
                    ResourceValidation.Amount(errors, path.Child(list).Key(name), "storage", quantity);
                }
            }
        }

        foreach (string list in (ReadOnlySpan<string>)["allocatedResourceStatuses", "allocatedResources"])
        {
            foreach (string name in status.TextMap(list).Keys)
            {
                Validating.Messages(errors, path.Child(list), name, Names.IsQualifiedName(name));
                if (ResourceValidation.IsNative(name))
                {
                    Validating.OneOf(errors, path.Child(list), name, "storage");
                }
            }
        }

        foreach (string state in status.TextMap("allocatedResourceStatuses").Values)
        {
            Validating.OneOf(errors, path.Child("allocatedResourceStatuses"), state, "ControllerResizeInProgress",
                "ControllerResizeInfeasible", "NodeResizeInProgress", "NodeResizeInfeasible", "NodeResizePending");
        }

        return errors;
    }

    /// <summary>Validates the spec of a volume inside a VolumeAttachment.</summary>
    public static void InlineVolume(List<FieldError> errors, JsonObject? spec, FieldPath path)
    {
        const string Context = "in the context of inline volumes";
        string[] unused = ["claimRef", "capacity", "nodeAffinity", "storageClassName"];
        errors.AddRange(unused.Where(spec.Has).Select(f => FieldError.Forbidden(path.Child(f), $"may not be specified {Context}")));
        if (!spec.Has("csi"))
        {
            errors.Add(FieldError.Required(path.Child("csi"), $"has to be specified {Context}"));
        }

        foreach ((string field, string only) in new[] { ("persistentVolumeReclaimPolicy", "Retain"), ("volumeMode", "Filesystem") })
        {
            if (spec.Has(field) && spec.Text(field) != only)
            {
                errors.Add(FieldError.Forbidden(path.Child(field), $"may only be {only} {Context}"));
            }
        }

        AccessModes(errors, spec, path.Child("accessModes"));
        Source(errors, spec, path, "");
    }

    public static void Parameters(List<FieldError> errors, JsonObject o)
    {
        if (o.Object("parameters") is { Count: > ParametersMax })
        {
            errors.Add(FieldError.TooLong(FieldPath.New("parameters"), ParametersMax));
        }
        else if (o.Object("parameters")?.ContainsKey("") == true)
        {
            errors.Add(FieldError.Invalid(FieldPath.New("parameters"), "", "field can not be empty."));
        }

        Validating.MapNotTooLarge(errors, FieldPath.Root, o, "parameters", ParameterBytesMax);
    }

    public static List<FieldError> Volume(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? spec = o.Object("spec");
        AccessModes(errors, spec, Spec.Child("accessModes"));
        Capacity(errors, spec.Object("capacity"));
        string policy = spec.Text("persistentVolumeReclaimPolicy");
        Validating.OneOf(errors, Spec.Child("persistentVolumeReclaimPolicy"), policy, "Delete", "Recycle", "Retain");
        Source(errors, spec, Spec, o.Object("metadata").Text("name"));

        if (spec.Object("nodeAffinity") is { } affinity)
        {
            if (affinity.Object("required") is { } required)
            {
                AffinityValidation.NodeSelector(errors, required, Spec.Child("nodeAffinity", "required"));
            }
            else
            {
                errors.Add(FieldError.Required(Spec.Child("nodeAffinity", "required"), "must specify required node constraints"));
            }
        }

        if (spec.Has("volumeAttributesClassName"))
        {
            FieldPath at = Spec.Child("volumeAttributesClassName");
            string name = spec.Text("volumeAttributesClassName");
            errors.AddRange(name.Length == 0 ? [FieldError.Required(at, "an empty string is disallowed")]
                : Names.IsDns1123Subdomain(name).Select(m => FieldError.Invalid(at, name, m)));
            if (!spec.Has("csi"))
            {
                errors.Add(FieldError.Required(Spec.Child("csi"), "has to be specified when using volumeAttributesClassName"));
            }
        }

        if (spec.Object("hostPath") is { } host && policy == "Recycle" && IsRoot(host.Text("path")))
        {
            errors.Add(FieldError.Forbidden(Spec.Child("persistentVolumeReclaimPolicy"),
                "may not be 'recycle' for a hostPath mount of '/'"));
        }

        ClaimSpecValidation.ClassName(errors, spec, Spec);
        if (spec.Has("volumeMode"))
        {
            Validating.OneOf(errors, Spec.Child("volumeMode"), spec.Text("volumeMode"), "Block", "Filesystem");
        }

        return errors;
    }

    public static List<FieldError> VolumeUpdate(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        static JsonObject SourceOf(JsonObject o)
        {
            JsonObject source = o.Object("spec")?.DeepClone().AsObject() ?? [];
            foreach (string field in NoSource)
            {
                source.Remove(field);
            }

            return source;
        }

        // A volume that was provisioned before its driver could expand may get the secret for that later.
        JsonObject now = SourceOf(updated);
        if (!old.Object("spec", "csi").Has("controllerExpandSecretRef"))
        {
            now.Object("csi")?.Remove("controllerExpandSecretRef");
        }

        if (!now.SameAs(SourceOf(old)))
        {
            errors.Add(FieldError.Forbidden(Spec.Child("persistentvolumesource"),
                "spec.persistentvolumesource is immutable after creation"));
        }

        Validating.Immutable(errors, FieldPath.New("volumeMode"), updated.Object("spec")?["volumeMode"], old.Object("spec")?["volumeMode"]);
        JsonObject? affinity = updated.Object("spec", "nodeAffinity");
        if (old.Object("spec", "nodeAffinity") is { } stored && !WithStableLabels(stored, affinity).SameAs(affinity)
            && !IsHeld(stored) && !IsHeld(affinity))
        {
            errors.Add(FieldError.Invalid(FieldPath.New("nodeAffinity"), affinity,
                "field is immutable, except for updating from beta label to GA"));
        }

        if (old.Object("spec").Has(AttributesClass) && !updated.Object("spec").Has(AttributesClass))
        {
            errors.Add(FieldError.Forbidden(Spec.Child(AttributesClass), "update from non-nil value to nil is forbidden"));
        }

        return errors;
    }

    /// <summary>True for the node affinity of a volume that <c>kapell volumes</c> moves. No pod is scheduled by it.</summary>
    private static bool IsHeld(JsonObject? affinity) => affinity.Object("required").Items("nodeSelectorTerms")
        .SelectMany(static term => term.Items("matchExpressions")).Any(static demand => demand.Text("key") == "kapell.io/held-by");

    public static List<FieldError> Class(JsonObject o)
    {
        List<FieldError> errors = [];
        Validating.RequiredName(
            errors, FieldPath.New("provisioner"), o.Text("provisioner"), static name => Names.IsQualifiedName(name.ToLowerInvariant()));
        if (o.Text("reclaimPolicy") is { Length: > 0 } policy)
        {
            Validating.OneOf(errors, FieldPath.New("reclaimPolicy"), policy, "Delete", "Retain");
        }

        Parameters(errors, o);

        PodSpecValidation.Choice(errors, FieldPath.New("volumeBindingMode"), o.Text("volumeBindingMode"), "Immediate",
            "WaitForFirstConsumer");
        Topologies(errors, o, FieldPath.New("allowedTopologies"));
        return errors;
    }

    private static void Topologies(List<FieldError> errors, JsonObject o, FieldPath path)
    {
        HashSet<HashSet<(string, string)>> seen = new(HashSet<(string, string)>.CreateSetComparer());
        int i = 0;
        foreach (JsonObject term in o.Items("allowedTopologies"))
        {
            FieldPath at = path.Index(i++).Child("matchLabelExpressions");
            HashSet<string> keys = new(StringComparer.Ordinal);
            int e = 0;
            foreach (JsonObject expression in term.Items("matchLabelExpressions"))
            {
                FieldPath one = at.Index(e++);
                string key = expression.Text("key");
                string[] values = [.. expression.Texts("values")];
                if (values.Length == 0)
                {
                    errors.Add(FieldError.Required(one.Child("values"), ""));
                }

                errors.AddRange(values.Select((v, n) => (v, n)).Where(p => Array.IndexOf(values, p.v) < p.n)
                    .Select(p => FieldError.Duplicate(one.Child("values").Index(p.n), p.v)));
                Validating.Messages(errors, one.Child("key"), key, Names.IsQualifiedName(key));
                if (!keys.Add(key))
                {
                    errors.Add(FieldError.Duplicate(one.Child("key"), key));
                }
            }

            HashSet<(string, string)> labels =
                [.. term.Items("matchLabelExpressions").SelectMany(static x => x.Texts("values"), static (x, v) => (x.Text("key"), v))];
            if (!term.HasItems("matchLabelExpressions") || !seen.Add(labels))
            {
                errors.Add(FieldError.Duplicate(at, ""));
            }
        }
    }

    public static List<FieldError> ClassUpdate(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        foreach (string field in new[] { "parameters", "provisioner", "reclaimPolicy" })
        {
            bool same = field == "parameters" ? (updated.Object(field) ?? []).SameAs(old.Object(field) ?? [])
                : updated[field].SameAs(old[field]);
            if (!same)
            {
                errors.Add(FieldError.Forbidden(FieldPath.New(field), $"updates to {field} are forbidden."));
            }
        }

        Validating.Immutable(errors, FieldPath.New("volumeBindingMode"), updated["volumeBindingMode"], old["volumeBindingMode"]);
        return errors;
    }

    private static Quantity SizeOf(JsonObject spec)
    {
        _ = Quantities.TryGet(spec.Object("resources", "requests"), "storage", out Quantity size);
        return size;
    }

    private static void Capacity(List<FieldError> errors, JsonObject? capacity)
    {
        FieldPath path = Spec.Child("capacity");
        if (capacity is not { Count: > 0 })
        {
            errors.Add(FieldError.Required(path, ""));
        }

        if (capacity?.ContainsKey("storage") != true || capacity.Count > 1)
        {
            errors.Add(FieldError.NotSupported(path, capacity, ["storage"]));
        }

        foreach (string name in capacity?.Select(p => p.Key) ?? [])
        {
            if (Quantities.TryGet(capacity, name, out Quantity size) && size.Sign <= 0)
            {
                errors.Add(FieldError.Invalid(path.Key(name), size.ToString(), "must be greater than zero"));
            }
        }
    }

    private static bool IsRoot(string path) => path.StartsWith('/') && path.Split('/').All(static step => step is "" or ".");

    /// <summary>Returns the stored affinity with those beta labels replaced that the update replaces by their successors.</summary>
    private static JsonNode WithStableLabels(JsonObject stored, JsonObject? updated)
    {
        static IEnumerable<JsonObject> Requirements(JsonNode? affinity) =>
            affinity.Object("required").Items("nodeSelectorTerms").SelectMany(static t => t.Items("matchExpressions"));
        JsonNode copy = stored.DeepClone();
        foreach ((JsonObject before, JsonObject now) in Requirements(copy).Zip(Requirements(updated)))
        {
            string? successor = before.Text("key").Split('/') switch
            {
                ["failure-domain.beta.kubernetes.io", ("zone" or "region") and string name] => "topology.kubernetes.io/" + name,
                ["beta.kubernetes.io", ("os" or "arch") and string name] => "kubernetes.io/" + name,
                ["beta.kubernetes.io", "instance-type"] => "node.kubernetes.io/instance-type",
                _ => null,
            };
            if (now.Text("key") == successor)
            {
                before["key"] = successor;
            }
        }

        return copy;
    }

    private static void AccessModes(List<FieldError> errors, JsonObject? spec, FieldPath path)
    {
        if (!spec.HasItems("accessModes"))
        {
            errors.Add(FieldError.Required(path, ""));
        }

        ClaimSpecValidation.AccessModes(errors, spec, path);
    }

    private static void Source(List<FieldError> errors, JsonObject? spec, FieldPath path, string volume)
    {
        string[] kinds = [.. (spec ?? []).Where(static p => p.Value is JsonObject).Select(static p => p.Key).Except(NoSource)];
        if (kinds is not [string kind, .. string[] extra])
        {
            errors.Add(FieldError.Required(path, "must specify a volume type"));
            return;
        }

        errors.AddRange(extra.Select(k => FieldError.Forbidden(path.Child(k), "may not specify more than 1 volume type")));
        VolumeSources.Validate(errors, path.Child(kind), kind, spec.Object(kind)!, volume, isPersistent: true);
        if (kind == "local" && !spec.Has("nodeAffinity"))
        {
            errors.Add(FieldError.Required(path.Child("nodeAffinity"), "Local volume requires node affinity"));
        }
        else if (kind == "csi")
        {
            Csi(errors, spec.Object(kind), path.Child(kind));
        }
    }

    private static void Csi(List<FieldError> errors, JsonObject? source, FieldPath path)
    {
        Validating.CsiDriver(errors, path.Child("driver"), source.Text("driver"));
        Validating.RequiredText(errors, path, source, "volumeHandle");
        string[] secrets = ["controllerPublishSecretRef", "controllerExpandSecretRef", "nodePublishSecretRef", "nodeExpandSecretRef"];
        foreach (string field in secrets.Where(source.Has))
        {
            Validating.RequiredName(errors, path.Child(field, "name"), source.Object(field).Text("name"), Names.IsDns1123Subdomain);
            Validating.RequiredName(errors, path.Child(field, "namespace"), source.Object(field).Text("namespace"), Names.IsDns1123Label);
        }
    }
}
