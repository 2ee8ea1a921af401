using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Machinery.Apply;

/// <summary>
/// Maintains <c>metadata.managedFields</c> for create, update and patch requests other than apply. Call it on the decoded object before
/// defaulting, so that the caller does not own defaulted fields.
/// </summary>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/util/managedfields FieldManager.Update</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class ManagedFields
{
    internal static readonly FieldSet Stripped = FieldSet.Of(
        "apiVersion", "kind", "metadata", "metadata.name", "metadata.namespace", "metadata.creationTimestamp", "metadata.selfLink",
        "metadata.uid", "metadata.clusterName", "metadata.generation", "metadata.managedFields", "metadata.resourceVersion");

    /// <summary>
    /// Records in <paramref name="new"/> what <paramref name="manager"/> changed against <paramref name="old"/> (null on create). An
    /// update that changes nothing leaves the list, times included, as it was.
    /// </summary>
    public static void OnUpdate(
        JsonObject? old, JsonObject @new, string manager, string apiVersion, string subresource, DateTimeOffset now, TypeSchema schema) =>
        OnUpdate(old, @new, manager, apiVersion, subresource, now, schema, UsualFilter(subresource, schema));

    /// <param name="stored">The bytes of <paramref name="old"/>, if known, which only save work.</param>
    /// <param name="encodes">True to leave each fieldsV1 as an <see cref="EncodedNode"/>; see <see cref="Expand"/>.</param>
    internal static void OnUpdate(JsonObject? old, JsonObject @new, string manager, string apiVersion, string subresource,
        DateTimeOffset now, TypeSchema schema, FieldFilter filter, IOtherVersions? versions = null, JsonView stored = default,
        bool encodes = false)
    {
        ManagerId self = ManagerId.Of(manager, false, apiVersion, subresource);
        JsonObject? metadata = @new.Object("metadata");
        if (old is null && !schema.IsCustom && metadata?.ContainsKey("managedFields") == false)
        {
            if (CreatedFields.Of(@new, schema, filter) is { } fields)
            {
                JsonObject entry = ManagerEntries.Item(self, apiVersion, KubeTime.Format(now), fields.ToNode(encodes));
                metadata["managedFields"] = new JsonArray(entry);
            }

            return;
        }

        ManagerEntries entries = ManagerEntries.Decode(old, @new, subresource, schema, stored);
        if (old is not null && entries.All.Count == 0)
        {
            // An existing object without managedFields stays untracked until its first apply.
            metadata?.Remove("managedFields");
            return;
        }

        TypedPlace root = new(schema.OpenValue, null);
        entries.Versions = versions;
        WholeValueOwners.Expand(entries, old, root);
        Update(entries, old ?? [], @new, self, apiVersion, now, schema, filter, stored);
        WholeValueOwners.Exempt(entries, @new, root);
        entries.WriteTo(@new, encodes);
    }

    /// <summary>Turns each encoded fieldsV1 into a tree, for code that may read any part of the object.</summary>
    internal static void Expand(JsonObject? obj)
    {
        foreach (JsonObject entry in obj.Object("metadata").Items("managedFields"))
        {
            if (EncodedNode.BytesOf(entry["fieldsV1"]).Span is { IsEmpty: false } json)
            {
                entry["fieldsV1"] = FieldsText.Of(json).ToNode(isEncoded: false);
            }
        }
    }

    internal static void Update(ManagerEntries entries, JsonObject old, JsonObject @new, ManagerId self, string apiVersion,
        DateTimeOffset now, TypeSchema schema, FieldFilter filter, JsonView stored = default)
    {
        Comparison comparison = new(old, @new, new TypedPlace(schema.OpenValue, null), filter, stored: stored);
        if (comparison.HasKeylessItem)
        {
            entries.All.Clear(); // as upstream, the object becomes untracked
            return;
        }

        FieldSet changed = comparison.Changed;
        FieldSet taken = changed.Difference(Stripped), lost = comparison.Lost;

        // Most updates change only the values of their manager's own fields, whose set then stays the same object.
        ManagerEntry? own = entries.All.GetValueOrDefault(self);
        bool keepsSet = own is not null && own.Set.Covers(taken) && !own.Set.Overlaps(lost.Difference(taken));
        entries.TakeFromOthers(new VersionedChange(old, @new, apiVersion, comparison, filter, entries.Versions), keepsSet ? self : null);
        if (!taken.IsEmpty)
        {
            FieldSet set = keepsSet ? own!.Set : entries.All.GetValueOrDefault(self)?.Set.Union(taken) ?? taken;
            entries.Put(self, new ManagerEntry(apiVersion, KubeTime.Format(now), set) { Read = own?.Read });
        }

        entries.CapUpdaters();
    }

    /// <summary>The filter of most kinds: the main resource cannot own the status, and /status cannot own the spec.</summary>
    internal static FieldFilter UsualFilter(string subresource, TypeSchema schema) => subresource switch
    {
        "" when schema.Field("status") is not null => FieldFilter.ExceptStatus,
        "status" => FieldFilter.ExceptSpec,
        _ => FieldFilter.All,
    };

    internal static JsonObject WithoutManagedFields(JsonObject? obj)
    {
        JsonObject copy = (JsonObject?)obj?.DeepClone() ?? [];
        copy.Object("metadata")?.Remove("managedFields");
        return copy;
    }
}
