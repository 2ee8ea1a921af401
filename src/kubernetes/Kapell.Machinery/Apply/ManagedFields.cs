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
        JsonObject? old, JsonObject @new, string manager, string apiVersion, string subresource, DateTimeOffset now, TypeSchema schema)
    {
        using IndexedObject? before = old is null ? null : new(old, schema.OpenValue);
        ManagerId self = ManagerId.Of(manager, false, apiVersion, subresource);
        IndexedObject.Edit(@new, schema.OpenValue, next => OnUpdate(before, next, self, now, UsualFilter(subresource, schema)));
    }

    internal static void OnUpdate(
        IndexedObject? old, IndexedObject next, ManagerId self, DateTimeOffset now, FieldFilter filter, IOtherVersions? versions = null)
    {
        JsonView root = next.Root, metadata = root.Field("metadata"u8);
        bool isCustom = root.Schema.Type!.IsCustom;
        if (old is null && !isCustom && metadata.IsObject && !ManagerEntries.ListOf(root).IsIndexed)
        {
            if (CreatedFields.Of(root, filter) is { } fields)
            {
                metadata.FieldOrNull("managedFields").SetJson(ManagerEntries.OfCreator(self, KubeTime.Format(now), fields));
            }

            return;
        }

        // An existing object without managedFields stays untracked until its first apply.
        ManagerEntries entries = ManagerEntries.Decode(old?.Root ?? default, root, self.Subresource);
        if (old is null || entries.All.Count > 0)
        {
            TypedPlace place = new(root.Schema, null);
            entries.Versions = versions;
            WholeValueOwners.Expand(entries, isCustom ? old?.Tree : null, place);
            Update(entries, old, next, self, now, filter);
            WholeValueOwners.Exempt(entries, isCustom ? next.Tree : null, place);
        }

        entries.WriteTo(root);
    }

    internal static void Update(
        ManagerEntries entries, IndexedObject? old, IndexedObject next, ManagerId self, DateTimeOffset now, FieldFilter filter)
    {
        string apiVersion = self.ApiVersion;
        Comparison comparison = new(old?.Root ?? GoForm.Nothing, next.Root, filter);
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
        entries.TakeFromOthers(new VersionedChange(old, next, apiVersion, comparison, filter, entries.Versions), keepsSet ? self : null);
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
