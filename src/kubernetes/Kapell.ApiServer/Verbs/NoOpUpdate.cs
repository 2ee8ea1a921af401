using System.Text.Json.Nodes;
using Kapell.Kinds;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Verbs;

/// <summary>Recognizes an update that changes nothing, and is therefore not stored.</summary>
internal static class NoOpUpdate
{
    /// <summary>The managers' times do not count: a write of zeros, which are not stored, has renewed only those.</summary>
    /// <remarks>Kubernetes: apiserver/pkg/endpoints/handlers/fieldmanager IgnoreManagedFieldsTimestampsTransformer</remarks>
    public static bool Is(IndexedObject next, IndexedObject old)
    {
        JsonView managers = next.Metadata.ManagedFields, stored = old.Metadata.ManagedFields;
        return ViewEquality.HaveEqualFields(next.Root, old.Root, isSemantic: false, except: "metadata")
            && ViewEquality.HaveEqualFields(next.Metadata, old.Metadata, isSemantic: false, except: "managedFields")
            && (managers.DeepEquals(stored) || JsonNode.DeepEquals(Timeless(managers), Timeless(stored)));
    }

    private static JsonArray Timeless(JsonView managers)
    {
        List<JsonObject> entries = [];
        foreach (JsonView entry in managers)
        {
            entries.Add(entry.ToObject() ?? []);
            entries[^1].Remove("time");
        }

        return new JsonArray([.. entries.OrderBy(static e => e.Text("manager"), StringComparer.Ordinal)]);
    }
}
