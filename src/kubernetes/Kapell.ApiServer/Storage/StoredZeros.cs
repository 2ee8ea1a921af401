using System.Collections.Frozen;
using System.Text.Json.Nodes;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Storage;

/// <summary>
/// Hides the zeros (<see cref="ZeroFields"/>) that earlier releases stored. A workload and its revisions then still have equal templates
/// when only one of them is written again, so that nothing rolls out.
/// </summary>
internal static class StoredZeros
{
    private const string Revisions = "controllerrevisions";

    // API versions share a storage key. The version without a FromStorage conversion is the one whose schema is stored.
    private static readonly FrozenDictionary<string, TypeSchema> Schemas = BuiltinResources.All.Concat(BuiltinResources.Beta)
        .OrderBy(static d => d.FromStorage is not null).DistinctBy(static d => d.StorageKey)
        .ToFrozenDictionary(static d => d.StorageKey, static d => BuiltinSchemas.Set.Get(d.SchemaName), StringComparer.Ordinal);

    /// <returns>The stored object without its zeros; null if it has none.</returns>
    public static byte[]? Dropped(string storageKey, ReadOnlySpan<byte> value)
    {
        if (!Schemas.TryGetValue(storageKey, out TypeSchema? schema)
            || (storageKey != Revisions && !ZeroFields.AreIn(value, schema.OpenValue)))
        {
            return null;
        }

        JsonObject stored = JsonBytes.ParseObject(value);
        bool dropped = ZeroFields.Drop(stored, schema.OpenValue);

        // The revision of a StatefulSet or a DaemonSet is a patch that replaces the template.
        if (storageKey == Revisions && stored.Object("data", "spec", "template") is { } template && template.Has("$patch"))
        {
            dropped |= ZeroFields.Drop(template, BuiltinSchemas.Set.Get("io.k8s.api.core.v1.PodTemplateSpec").OpenValue);
        }

        return dropped ? JsonBytes.Of(stored) : null;
    }

    /// <summary>
    /// Drops the zeros that the server's own code has put into an update. Otherwise it would never equal the object as it is read, and a
    /// controller that writes after each change would never rest.
    /// </summary>
    public static void DropFromUpdate(ResourceDefinition resource, StoredObject current, IndexedObject next)
    {
        if (current.WithZeros is not null)
        {
            ZeroFields.Drop(next.EditTree(), resource.Schema);
        }
    }

    /// <summary>
    /// Returns the object to store for an update. An unchanged template keeps its stored zeros, because a server of an earlier release
    /// compares them: during a rolling upgrade, and after a rollback.
    /// </summary>
    public static IndexedObject Kept(StoredObject current, IndexedObject next)
    {
        static JsonObject? Owner(JsonObject o) => o.Object("spec") ?? o.Object("data", "spec");
        if (current.WithZeros is not { } written || Owner(next.Tree)?["template"] is not { } template
            || !JsonNode.DeepEquals(template, Owner(current.ToNode())?["template"]))
        {
            return next;
        }

        IndexedObject kept = next.Copy();
        Owner(kept.EditTree())!.TakeFrom("template", Owner(JsonBytes.ParseObject(written))!);
        return kept;
    }
}
