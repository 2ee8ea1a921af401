using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Registry.CustomResources;
using Kapell.Machinery;
using Kapell.Machinery.Structural;
using Kapell.Machinery.Views;

namespace Kapell.Kinds.CustomResources;

/// <summary>Converts a CRD into one <see cref="ResourceDefinition"/> per served version. Has no side effects.</summary>
internal static class CustomDefinitions
{
    private static readonly string[] GetPatchUpdate = ["get", "patch", "update"];

    /// <summary>True once the CRD's names are accepted; from then on its resource is served until the CRD is removed.</summary>
    public static bool IsEstablished(JsonObject crd) => HasCondition(crd, "Established");

    public static bool HasCondition(JsonObject crd, string type) =>
        crd.Object("status").Items("conditions").Any(c => c.Text("type") == type && c.Text("status") == "True");

    public static IReadOnlyList<ResourceDefinition> Of(JsonObject crd)
    {
        JsonObject spec = crd.Object("spec") ?? [];
        string storage = spec.Items("versions").FirstOrDefault(v => v.Bool("storage")).Text("name");
        bool terminating = crd.Object("metadata").Has("deletionTimestamp");
        return [.. spec.Items("versions").Where(v => v.Bool("served")).Select(v => One(crd, spec, v, storage, terminating))];
    }

    /// <summary>Returns the definition of the storage version, which finds all stored objects even if no version is served.</summary>
    public static ResourceDefinition Stored(JsonObject crd)
    {
        JsonObject spec = crd.Object("spec") ?? [];
        return One(crd, spec, spec.Items("versions").First(v => v.Bool("storage")), "", terminating: false);
    }

    private static ResourceDefinition One(JsonObject crd, JsonObject spec, JsonObject version, string storage, bool terminating)
    {
        string group = spec.Text("group");
        string name = version.Text("name");
        JsonObject names = crd.Object("status").Object("acceptedNames") is { } accepted && accepted.Text("plural").Length > 0 ? accepted
            : spec.Object("names") ?? [];
        GroupVersionKind kind = new(group, name, names.Text("kind"));
        string schemaName = string.Join('.', group.Split('.').Reverse()) + "." + name + "." + kind.Kind;
        JsonObject declared = version.Object("schema", "openAPIV3Schema")
            ?? new JsonObject { ["type"] = "object", ["x-kubernetes-preserve-unknown-fields"] = true };
        StructuralSchema schema = StructuralSchema.Read(declared);
        string storedVersion = group + "/" + (storage.Length > 0 ? storage : name);
        CustomType type = new(schemaName, kind, schema, BuiltinSchemas.Set.Get(EmbeddedResources.MetadataType))
        {
            StoredApiVersion = storedVersion, Conversion = ConversionOf(spec, storage.Length > 0 ? storage : name),
            PreservesUnknownFields = spec.Bool("preserveUnknownFields"),
        };
        bool hasStatus = version.Object("subresources")?["status"] is not null;
        JsonObject? scale = version.Object("subresources", "scale");
        List<FieldError> Validate(JsonObject o, JsonObject? old) => [.. type.Validate(o, old), .. CustomScale.Validate(scale, o, old)];
        List<FieldError> ValidateStatus(JsonObject o, JsonObject old) =>
            [.. type.ValidateStatus(o, old), .. CustomScale.Validate(scale, o, old)];
        IReadOnlyList<(PrinterColumn Column, SimpleJsonPath Path)> columns = CustomColumns.Of(version);
        bool several = spec.Items("versions").Count() > 1;
        List<string> verbs = ["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"];
        if (terminating)
        {
            // A terminating CRD accepts no new objects: create is answered with 405.
            // Kubernetes: k8s.io/apiextensions-apiserver/pkg/apiserver serveResource
            verbs.Remove("create");
        }

        return new ResourceDefinition
        {
            Group = group, Version = name, Kind = kind.Kind, Plural = names.Text("plural"), Singular = names.Text("singular"),
            ShortNames = [.. names.Texts("shortNames")], Categories = [.. names.Texts("categories")],
            Namespaced = spec.Text("scope") == "Namespaced",
            UnconditionalUpdate = false,
            Verbs = verbs, SchemaName = schemaName, StorageKey = group + "/" + spec.Object("names").Text("plural"), Custom = type,
            Default = type.Default,
            BeforeCreate = (o, _) => PrepareForCreate(o, hasStatus),
            BeforeUpdate = (updated, old, _) => PrepareForUpdate(updated, old, hasStatus),
            ValidateCreate = o => Validate(o, null), ValidateUpdate = Validate,
            Subresources = Subresources(version, kind, ValidateStatus, hasStatus),
            Deprecation = version.Bool("deprecated") ? DeprecationOf(version, kind) : null,
            SelectableFields = SelectableFields(version), UnknownField = static field => "field label not supported: " + field,
            Columns = [Columns.Name, .. columns.Select(c => c.Column)],
            Row = (o, now) => [Columns.NameOf(o), .. columns.Select(c => CustomColumns.Cell(o, c.Column, c.Path, now))],
            FromStorage = o => FromStorage(o, kind, type),
            ToStorage = several ? o => o["apiVersion"] = storedVersion : null,
        };
    }

    private static WebhookConversion? ConversionOf(JsonObject spec, string storage) =>
        spec.Object("conversion").Text("strategy") != "Webhook" ? null : new WebhookConversion(
        spec.Object("conversion", "webhook", "clientConfig") ?? [],
        [.. spec.Object("conversion", "webhook").Texts("conversionReviewVersions")], spec.Text("group") + "/" + storage);

    /// <summary>Converts without a webhook: sets apiVersion, then prunes and defaults by the current schema.</summary>
    private static void FromStorage(JsonObject o, GroupVersionKind kind, CustomType type)
    {
        o["apiVersion"] = kind.ApiVersion;
        type.Prune(o);
        EmbeddedResources.DecodeMetadata(o, type.Schema);
        type.Default(o);
    }

    private static string DeprecationOf(JsonObject version, GroupVersionKind kind) =>
        version.Text("deprecationWarning") is { Length: > 0 } text ? text : $"{kind.ApiVersion} {kind.Kind} is deprecated";

    private static void PrepareForCreate(IndexedObject o, bool hasStatus)
    {
        if (hasStatus)
        {
            o.Root.Field("status").Remove();
        }

        o.Metadata.Generation.Set(1);
    }

    // Any change raises the generation, except one to metadata or to a status that has its own subresource.
    private static void PrepareForUpdate(IndexedObject updated, IndexedObject old, bool hasStatus)
    {
        if (hasStatus)
        {
            updated.Root.TakeFrom("status", old.Root);
        }

        bool same = ViewEquality.HaveEqualFields(updated.Root, old.Root, isSemantic: false, except: ["metadata", "apiVersion"]);
        Strategies.CountGeneration(updated, old, same);
    }

    private static List<SubresourceDefinition> Subresources(
        JsonObject version, GroupVersionKind kind, Func<JsonObject, JsonObject, List<FieldError>> validate, bool hasStatus)
    {
        List<SubresourceDefinition> all = [];
        if (hasStatus)
        {
            all.Add(new SubresourceDefinition
            {
                Name = "status", Kind = kind, Verbs = GetPatchUpdate, KeptMetadata = Strategies.UsersMetadata,
                PrepareForUpdate = static (updated, old, _) => KeepAllButStatus(updated, old),
                ValidateUpdate = validate,
            });
        }

        if (version.Object("subresources").Object("scale") is { } scale)
        {
            all.Add(CustomScale.Of(scale, hasStatus));
        }

        return all;
    }

    private static void KeepAllButStatus(JsonObject updated, JsonObject old)
    {
        foreach (string name in updated.Select(p => p.Key).Union(old.Select(p => p.Key)).Where(n => n is not ("status" or "metadata"))
            .ToArray())
        {
            updated.TakeFrom(name, old);
        }

        JsonObject metadata = old.Object("metadata")?.DeepClone().AsObject() ?? [];
        metadata.TakeFrom("managedFields", updated.Object("metadata") ?? []);
        metadata.TakeFrom("resourceVersion", updated.Object("metadata") ?? []);
        updated["metadata"] = metadata;
    }

    private static Dictionary<string, Func<JsonElement, string>> SelectableFields(JsonObject version)
    {
        Dictionary<string, Func<JsonElement, string>> fields = new(StringComparer.Ordinal);
        foreach (string path in version.Items("selectableFields").Select(f => f.Text("jsonPath")))
        {
            SimpleJsonPath parsed = SimpleJsonPath.Parse(path);
            fields[path.TrimStart('.')] = o => parsed.Find(o) is [JsonElement value, ..] and not [{ ValueKind: JsonValueKind.Null }]
                ? SimpleJsonPath.TextOf(value) : "";
        }

        return fields;
    }
}
