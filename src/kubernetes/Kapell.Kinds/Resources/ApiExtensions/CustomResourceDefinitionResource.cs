using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.ApiExtensions;

/// <summary>apiextensions.k8s.io/v1 CustomResourceDefinition. The API server's <c>CrdController</c> maintains its status.</summary>
internal static class CustomResourceDefinitionResource
{
    /// <summary>The finalizer that keeps a terminating CRD until all its custom resources are deleted.</summary>
    public const string Cleanup = "customresourcecleanup.apiextensions.k8s.io";

    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "apiextensions.k8s.io",
        Version = "v1",
        Kind = "CustomResourceDefinition",
        Plural = "customresourcedefinitions",
        Singular = "customresourcedefinition",
        ShortNames = ["crd", "crds"],
        Categories = ["api-extensions"],
        Namespaced = false,
        SchemaName = "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceDefinition",
        StorageKey = "apiextensions.k8s.io/customresourcedefinitions",
        UnconditionalUpdate = false,
        Default = Default,
        PrepareForCreate = PrepareForCreate,
        PrepareForUpdate = PrepareForUpdate,
        ValidateCreate = static crd => DefinitionValidation.Validate(crd),
        Warnings = DefinitionValidation.Warnings,
        ValidateUpdate = static (crd, old) =>
            [.. DefinitionValidation.Validate(crd, old), .. DefinitionValidation.ValidateUpdate(crd, old)],
        // The first delete only marks the CRD; CrdController removes the finalizer when no custom resource is left.
        HoldsDeletion = static crd => !crd.Object("metadata").Has("deletionTimestamp"),
        PrepareForDelete = static crd =>
        {
            JsonObject metadata = crd.ObjectOrNew("metadata");
            metadata["finalizers"] = new JsonArray([.. metadata.Texts("finalizers").Append(Cleanup).Distinct().Select(f => (JsonNode)f)]);
        },
        Subresources = [Strategies.Status("apiextensions.k8s.io/v1 CustomResourceDefinition")],
        Columns =
        [
            Columns.Name, Columns.Text("Scope", "Whether the objects are namespaced or cluster-scoped."),
            Columns.Text("Versions", "The served versions."), new("Created At", "date", "When the server created the object."),
            Columns.Text("Group", "The API group of the objects.", 1),
        ],
        Row = static (o, _) =>
        [
            Columns.NameOf(o), o.Get("spec").Text("scope"),
            Columns.OrNone(string.Join(',', o.Get("spec").Items("versions").Where(static v => v.Bool("served"))
                .Select(static v => v.Text("name") + (v.Bool("storage") ? "(storage)" : "")).Order(StringComparer.Ordinal))),
            o.Get("metadata").Text("creationTimestamp"), o.Get("spec").Text("group"),
        ],
    };

    private static void Default(JsonObject crd)
    {
        JsonObject spec = crd.ObjectOrNew("spec");
        JsonObject names = spec.ObjectOrNew("names");
        string kind = names.Text("kind");
        names.DefaultText("singular", kind.ToLowerInvariant());
        if (kind.Length > 0)
        {
            names.DefaultText("listKind", kind + "List");
        }

        if (!spec.Has("conversion"))
        {
            spec["conversion"] = new JsonObject { ["strategy"] = "None" };
        }

        if (spec.Object("conversion", "webhook") is { } hook && !hook.Has("clientConfig") && !hook.HasItems("conversionReviewVersions"))
        {
            spec.Object("conversion")!.Remove("webhook");
        }

        if (spec.Object("conversion", "webhook", "clientConfig", "service") is { } service)
        {
            service.Default("port", 443L);
        }
    }

    private static void PrepareForCreate(JsonObject crd, RequestFacts facts)
    {
        crd.ObjectOrNew("metadata")["generation"] = 1L;
        crd["status"] = new JsonObject { ["acceptedNames"] = new JsonObject { ["kind"] = "", ["plural"] = "" }, ["conditions"] = null,
            ["storedVersions"] = new JsonArray() };
        NoteStoredVersion(crd);
    }

    private static void PrepareForUpdate(JsonObject updated, JsonObject old, RequestFacts facts)
    {
        Strategies.UpdateWithSpecAndStatus(updated, old, facts);
        NoteStoredVersion(updated);
    }

    // status.storedVersions lists every past storage version. An administrator removes one after migrating its objects.
    private static void NoteStoredVersion(JsonObject crd)
    {
        JsonObject status = crd.ObjectOrNew("status");
        string[] stored = [.. status.Texts("storedVersions")];
        foreach (string name in crd.Object("spec").Items("versions").Where(v => v.Bool("storage")).Select(v => v.Text("name"))
            .Except(stored))
        {
            status["storedVersions"] = new JsonArray([.. stored.Append(name).Select(v => (JsonNode)v)]);
        }
    }
}
