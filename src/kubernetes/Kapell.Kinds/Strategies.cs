using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.Kinds;

/// <summary>
/// The create and update strategies that most kinds share: the status changes only through its subresource, and the generation counts
/// changes of the spec.
/// </summary>
internal static class Strategies
{
    private static readonly string[] GetPatchUpdate = ["get", "patch", "update"];

    /// <summary>The fields of the metadata that <see cref="UpdateOnlyStatus"/> restores.</summary>
    public static IReadOnlyList<string> UsersMetadata { get; } = ["labels", "annotations", "finalizers", "ownerReferences"];

    /// <summary>Removes the status of a new object and sets its generation to 1.</summary>
    public static void CreateWithSpecAndStatus(JsonObject created, RequestFacts facts)
    {
        created.Remove("status");
        created.ObjectOrNew("metadata")["generation"] = 1L;
    }

    /// <summary>Returns a create strategy that sets the generation to 1 and the given initial status.</summary>
    public static Action<IndexedObject, RequestFacts> CreateWithStatus(Func<JsonObject> status) => (created, _) =>
    {
        created.Metadata.Generation.Set(1);
        created.Root.Field("status").Remove(); // so that it comes last
        created.Root.FieldOrNull("status").SetJson(JsonBytes.Of(status()));
    };

    /// <summary>Sets an empty status, for kinds that always have one, so that a JSON patch can add fields to it.</summary>
    public static void CreateWithEmptyStatus(JsonObject created, RequestFacts facts) => created["status"] = new JsonObject();

    /// <summary>Restores the old status and raises the generation if the spec changed semantically.</summary>
    public static void UpdateWithSpecAndStatus(JsonObject updated, JsonObject old, RequestFacts facts)
    {
        updated.TakeFrom("status", old);
        CountGeneration(updated, old, updated["spec"].SameAs(old["spec"]));
    }

    public static void UpdateWithoutStatus(JsonObject updated, JsonObject old, RequestFacts facts) => updated.TakeFrom("status", old);

    /// <summary>Sets the generation from the stored object, plus one if it changed; the client's value is ignored.</summary>
    public static void CountGeneration(JsonObject updated, JsonObject old, bool same)
    {
        long now = (old.Object("metadata").Long("generation")) + (same ? 0 : 1);
        if (now > 0)
        {
            updated.ObjectOrNew("metadata")["generation"] = now;
        }
    }

    /// <summary>The update strategy of the <c>status</c> subresource: restores the old spec and generation.</summary>
    public static void UpdateStatus(JsonObject updated, JsonObject old, RequestFacts facts)
    {
        updated.TakeFrom("spec", old);
        KeepGeneration(updated, old);
    }

    /// <inheritdoc cref="UpdateStatus"/>
    public static void KeepSpec(IndexedObject updated, IndexedObject old, RequestFacts facts)
    {
        updated.Root.TakeFrom("spec", old.Root);
        CountGeneration(updated, old, same: true);
    }

    /// <inheritdoc cref="CountGeneration(JsonObject, JsonObject, bool)"/>
    public static void CountGeneration(IndexedObject updated, IndexedObject old, bool same)
    {
        if (old.Metadata.Generation + (same ? 0 : 1) is > 0 and long now)
        {
            updated.Metadata.Generation.Set(now);
        }
    }

    public static void KeepGeneration(JsonObject updated, JsonObject old)
    {
        if (old.Object("metadata").Has("generation"))
        {
            updated.ObjectOrNew("metadata").TakeFrom("generation", old.Object("metadata")!);
        }
    }

    /// <summary>Like <see cref="UpdateStatus"/>, but also restores the labels, annotations, finalizers and owners.</summary>
    /// <remarks>Kubernetes: k8s.io/apimachinery/pkg/apis/meta/v1 ResetObjectMetaForStatus</remarks>
    public static void UpdateOnlyStatus(JsonObject updated, JsonObject old, RequestFacts facts)
    {
        UpdateStatus(updated, old, facts);
        foreach (string field in UsersMetadata)
        {
            updated.ObjectOrNew("metadata").TakeFrom(field, old.Object("metadata") ?? []);
        }
    }

    public static SubresourceDefinition Status(
        GroupVersionKindOf kind,
        Action<JsonObject, JsonObject, RequestFacts>? prepare = null,
        Func<JsonObject, JsonObject, List<Machinery.FieldError>>? validate = null,
        IReadOnlyList<string>? keeps = null) => new()
        {
            KeptMetadata = keeps ?? [],
            Name = "status",
            Kind = kind.Value,
            Verbs = GetPatchUpdate,
            BeforeUpdate = prepare is null ? KeepSpec : (updated, old, facts) => prepare(updated.EditTree(), old.Tree, facts),
            ValidateUpdate = validate,
        };

    /// <summary>The status subresource of a workload, whose validation gets trees with nothing but the status.</summary>
    public static SubresourceDefinition CountedStatus(GroupVersionKindOf kind, Func<JsonObject, JsonObject, List<FieldError>> validate)
    {
        static JsonObject StatusOf(IndexedObject obj) => new() { ["status"] = obj.Root.Field("status").ToNode() };

        return Status(kind) with { CheckUpdate = (updated, old) => validate(StatusOf(updated), StatusOf(old)) };
    }

    /// <summary>A status subresource through which the labels, annotations, finalizers and owners cannot be changed.</summary>
    public static SubresourceDefinition OnlyStatus(GroupVersionKindOf kind,
        Func<JsonObject, JsonObject, List<Machinery.FieldError>>? validate = null)
    {
        return Status(kind, UpdateOnlyStatus, validate, UsersMetadata);
    }

    /// <summary>Declares a subresource for discovery only; a separate HTTP endpoint serves it.</summary>
    public static SubresourceDefinition Elsewhere(string name, GroupVersionKindOf kind, params string[] verbs) =>
        new() { Name = name, Kind = kind.Value, Verbs = verbs };
}

/// <summary>A group, version and kind written as <c>"apps/v1 Deployment"</c> or <c>"v1 Pod"</c>.</summary>
internal readonly record struct GroupVersionKindOf(Machinery.GroupVersionKind Value)
{
    public static implicit operator GroupVersionKindOf(string text)
    {
        string[] parts = text.Split('/', ' ');
        return new(parts.Length == 2 ? new("", parts[0], parts[1]) : new(parts[0], parts[1], parts[2]));
    }
}
