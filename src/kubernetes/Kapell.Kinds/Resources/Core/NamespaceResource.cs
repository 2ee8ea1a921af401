using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Core;

/// <summary>
/// core/v1 Namespace. A new one is Active and has the <c>kubernetes</c> finalizer, which only the <c>finalize</c> subresource can remove.
/// </summary>
internal static class NamespaceResource
{
    private const string NameLabel = "kubernetes.io/metadata.name";
    private const string Finalizer = "kubernetes";

    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "",
        Version = "v1",
        Kind = "Namespace",
        Plural = "namespaces",
        Singular = "namespace",
        ShortNames = ["ns"],
        Namespaced = false,
        Verbs = ["create", "delete", "get", "list", "patch", "update", "watch"],
        SchemaName = "io.k8s.api.core.v1.Namespace",
        StorageKey = "namespaces",
        NameRule = NameRule.Dns1123Label,
        Default = Default,
        PrepareForCreate = PrepareForCreate,
        PrepareForUpdate = PrepareForUpdate,
        ValidateCreate = static o => ValidateFinalizers(o, isNew: true),
        ValidateUpdate = static (_, _) => [],
        PrepareForDelete = static ns => ns.ObjectOrNew("status")["phase"] = "Terminating",
        HoldsDeletion = static ns => ns.Object("spec").HasItems("finalizers"),
        ReturnDeletedObject = true,
        Subresources =
        [
            new()
            {
                Name = "finalize",
                Kind = new("", "v1", "Namespace"),
                Verbs = ["update"],
                PrepareForUpdate = static (updated, old, _) => updated.TakeFrom("status", old),
                ValidateUpdate = static (updated, _) => ValidateFinalizers(updated),
            },
            Strategies.Status("v1 Namespace", validate: ValidateStatus),
        ],
        SelectableFields = new Dictionary<string, Func<System.Text.Json.JsonElement, string>>
        {
            ["status.phase"] = static o => o.Get("status").Text("phase"),
        },
        Columns = [Columns.Name, Columns.Text("Status", "Active or Terminating."), Columns.Age],
        Row = static (o, now) => [Columns.NameOf(o), o.Get("status").Text("phase"), HumanDuration.Age(o, now)],
    };

    private static void Default(JsonObject o)
    {
        string name = o.Object("metadata").Text("name");
        if (name.Length > 0)
        {
            o["metadata"]!.AsObject().ObjectOrNew("labels")[NameLabel] = name;
        }

        o.ObjectOrNew("spec");
        o.ObjectOrNew("status").DefaultText("phase", "Active");
    }

    private static void PrepareForCreate(JsonObject o, RequestFacts facts)
    {
        o["status"] = new JsonObject { ["phase"] = "Active" };
        JsonObject spec = o.ObjectOrNew("spec");
        if (!spec.Texts("finalizers").Contains(Finalizer))
        {
            JsonArray finalizers = [.. spec.Texts("finalizers").Select(f => (JsonNode)f)];
            finalizers.Add((JsonNode)Finalizer);
            spec["finalizers"] = finalizers;
        }

        // Set the name label again: a name from generateName was not known during defaulting.
        // Kubernetes: pkg/registry/core/namespace/strategy.go Canonicalize
        Default(o);
    }

    private static void PrepareForUpdate(JsonObject updated, JsonObject old, RequestFacts facts)
    {
        updated.ObjectOrNew("spec").TakeFrom("finalizers", old.Object("spec") ?? []);
        updated.TakeFrom("status", old);
    }

    private static List<FieldError> ValidateFinalizers(JsonObject updated, bool isNew = false)
    {
        List<FieldError> errors = [];
        int i = 0;
        foreach (string finalizer in updated.Object("spec").Texts("finalizers"))
        {
            // A finalizer must be a qualified name; without a domain it must be one of the standard finalizers.
            // Kubernetes: pkg/apis/core/validation/validation.go validateFinalizerName
            FieldPath path = isNew ? FieldPath.New("spec", "finalizers") : FieldPath.New("spec", "finalizers").Index(i++);
            Validating.Messages(errors, path, finalizer, Names.IsQualifiedName(finalizer));
            if (!finalizer.Contains('/') && finalizer is not (Finalizer or "orphan" or "foregroundDeletion"))
            {
                errors.Add(FieldError.Invalid(path, finalizer, "name is neither a standard finalizer name nor is it fully qualified"));
            }
        }

        return errors;
    }

    private static List<FieldError> ValidateStatus(JsonObject updated, JsonObject old)
    {
        FieldPath path = FieldPath.New("status", "Phase");
        string phase = updated.Object("status").Text("phase");
        bool deleting = updated.Object("metadata").Has("deletionTimestamp");
        if (!deleting && phase != "Active")
        {
            return [FieldError.Invalid(path, phase, "may only be 'Active' if `deletionTimestamp` is empty")];
        }

        return deleting && phase != "Terminating"
            ? [FieldError.Invalid(path, phase, "may only be 'Terminating' if `deletionTimestamp` is not empty")]
            : [];
    }
}
