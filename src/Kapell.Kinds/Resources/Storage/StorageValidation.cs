using System.Text.Json.Nodes;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Storage;

/// <summary>Validates PersistentVolumes, PersistentVolumeClaims and StorageClasses.</summary>
/// <remarks>Kubernetes: pkg/apis/core/validation, pkg/apis/storage/validation</remarks>
internal static class StorageValidation
{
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

        // An unset storageClassName may be set later, for the retroactive default StorageClass (KEP-3333).
        if (!before.Has("storageClassName"))
        {
            before.TakeFrom("storageClassName", now);
        }

        Quantity oldSize = SizeOf(before);
        Quantity newSize = SizeOf(now);
        if (updated.Object("status").Text("phase") == "Bound" && now.Object("resources", "requests") is { } requests)
        {
            requests.TakeFrom("storage", before.Object("resources", "requests") ?? []);
        }

        now.TakeFrom("volumeAttributesClassName", before);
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

    public static List<FieldError> ClaimStatus(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        JsonObject? capacity = updated.Object("status").Object("capacity");
        foreach (string name in capacity?.Select(p => p.Key) ?? [])
        {
            if (Quantities.TryGet(capacity, name, out Quantity quantity) && quantity.Sign < 0)
            {
                errors.Add(FieldError.Invalid(FieldPath.New("status", "capacity").Key(name), quantity.ToString(), Validating.NotNegative));
            }
        }

        return errors;
    }

    public static List<FieldError> Volume(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? spec = o.Object("spec");
        if (!spec.HasItems("accessModes"))
        {
            errors.Add(FieldError.Required(Spec.Child("accessModes"), ""));
        }

        ClaimSpecValidation.AccessModes(errors, spec, Spec.Child("accessModes"));
        Capacity(errors, spec.Object("capacity"));
        string policy = spec.Text("persistentVolumeReclaimPolicy");
        Validating.OneOf(errors, Spec.Child("persistentVolumeReclaimPolicy"), policy, "Delete", "Recycle", "Retain");
        string[] sources = [.. spec?.Where(p => p.Value is JsonObject && !NoSource.Contains(p.Key)).Select(p => p.Key) ?? []];
        foreach (string extra in sources.Skip(1))
        {
            errors.Add(FieldError.Forbidden(Spec.Child(extra), "may not specify more than 1 volume type"));
        }

        if (sources.Length == 0)
        {
            errors.Add(FieldError.Required(Spec, "must specify a volume type"));
        }
        else
        {
            Source(errors, spec.Object(sources[0])!, Spec.Child(sources[0]), sources[0], spec);
        }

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

        if (spec.Object("hostPath") is { } host && policy == "Recycle" && host.Text("path").TrimEnd('/').Length == 0)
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

        if (!SourceOf(updated).SameAs(SourceOf(old)))
        {
            errors.Add(FieldError.Forbidden(Spec.Child("persistentvolumesource"),
                "spec.persistentvolumesource is immutable after creation"));
        }

        Validating.Immutable(errors, FieldPath.New("volumeMode"), updated.Object("spec")?["volumeMode"], old.Object("spec")?["volumeMode"]);
        if (old.Object("spec").Has("nodeAffinity"))
        {
            Validating.Immutable(errors, FieldPath.New("nodeAffinity"), updated.Object("spec")?["nodeAffinity"],
                old.Object("spec")?["nodeAffinity"]);
        }

        return errors;
    }

    public static List<FieldError> Class(JsonObject o)
    {
        List<FieldError> errors = [];
        Validating.RequiredName(
            errors, FieldPath.New("provisioner"), o.Text("provisioner"), static name => Names.IsQualifiedName(name.ToLowerInvariant()));
        if (o.Text("reclaimPolicy") is { Length: > 0 } policy)
        {
            Validating.OneOf(errors, FieldPath.New("reclaimPolicy"), policy, "Delete", "Retain");
        }

        if (o.Object("parameters").Has(""))
        {
            errors.Add(FieldError.Invalid(FieldPath.New("parameters"), "", "field can not be empty."));
        }

        PodSpecValidation.Choice(errors, FieldPath.New("volumeBindingMode"), o.Text("volumeBindingMode"), "Immediate",
            "WaitForFirstConsumer");
        Topologies(errors, o, FieldPath.New("allowedTopologies"));
        return errors;
    }

    private static void Topologies(List<FieldError> errors, JsonObject o, FieldPath path)
    {
        List<JsonObject> seen = [];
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

            if (!term.HasItems("matchLabelExpressions") || seen.Exists(s => s.SameAs(term)))
            {
                errors.Add(FieldError.Duplicate(at, ""));
            }

            seen.Add(term);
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

    private static void Source(List<FieldError> errors, JsonObject source, FieldPath path, string kind, JsonObject? spec)
    {
        switch (kind)
        {
            case "hostPath" or "local":
                Validating.RequiredText(errors, path, source, "path");
                if (source.Text("path").Split('/').Contains(".."))
                {
                    errors.Add(FieldError.Invalid(path.Child("path"), source.Text("path"), "must not contain '..'"));
                }

                if (kind == "hostPath")
                {
                    Validating.OneOf(errors, path.Child("type"), source.Text("type"), VolumeValidation.HostPathTypes);
                }

                if (kind == "local" && !spec.Has("nodeAffinity"))
                {
                    errors.Add(FieldError.Required(Spec.Child("nodeAffinity"), "Local volume requires node affinity"));
                }

                break;
            case "nfs":
                Validating.RequiredText(errors, path, source, "server");
                Validating.RequiredText(errors, path, source, "path");
                if (!source.Text("path").StartsWith('/'))
                {
                    errors.Add(FieldError.Invalid(path.Child("path"), source.Text("path"), "must be an absolute path"));
                }

                break;
            case "iscsi":
                VolumeSources.Iscsi(errors, path, source, isPersistent: true);
                break;
            case "fc":
                VolumeSources.FibreChannel(errors, path, source);
                break;
            case "csi":
                Validating.CsiDriver(errors, path.Child("driver"), source.Text("driver"));
                Validating.RequiredText(errors, path, source, "volumeHandle");
                foreach (string secret in new[] { "controllerPublishSecretRef", "controllerExpandSecretRef", "nodePublishSecretRef",
                    "nodeExpandSecretRef" }.Where(source.Has))
                {
                    Validating.RequiredName(errors, path.Child(secret, "name"), source.Object(secret).Text("name"),
                        Names.IsDns1123Subdomain);
                    Validating.RequiredName(errors, path.Child(secret, "namespace"), source.Object(secret).Text("namespace"),
                        Names.IsDns1123Label);
                }

                break;
        }
    }
}
