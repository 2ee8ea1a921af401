using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Apply;

/// <summary>
/// Maintains <c>metadata.managedFields</c> for create, update and patch requests other than apply. Call it on the decoded object before
/// defaulting, so that the caller does not own defaulted fields.
/// </summary>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/util/managedfields FieldManager.Update</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class ManagedFields
{
    internal static readonly FieldSet Stripped = Paths(
        "apiVersion", "kind", "metadata", "metadata.name", "metadata.namespace", "metadata.creationTimestamp", "metadata.selfLink",
        "metadata.uid", "metadata.clusterName", "metadata.generation", "metadata.managedFields", "metadata.resourceVersion");

    private static readonly FieldSet Status = Paths("status");
    private static readonly ConditionalWeakTable<IReadOnlyList<string>, FieldSet> OfStatus = [];

    /// <summary>
    /// Records in <paramref name="new"/> what <paramref name="manager"/> changed against <paramref name="old"/> (null on create). An
    /// update that changes nothing leaves the list, times included, as it was.
    /// </summary>
    public static void OnUpdate(
        JsonObject? old, JsonObject @new, string manager, string apiVersion, string subresource, DateTimeOffset now, TypeSchema schema) =>
        OnUpdate(old, @new, manager, apiVersion, subresource, now, schema, Ignored(subresource, schema));

    /// <param name="ignored">The fields that the write cannot change, because the kind's strategy restores them.</param>
    internal static void OnUpdate(JsonObject? old, JsonObject @new, string manager, string apiVersion, string subresource,
        DateTimeOffset now, TypeSchema schema, FieldSet ignored)
    {
        ManagerEntries entries = ManagerEntries.Decode(old, @new, subresource, schema);
        JsonObject? metadata = @new.Object("metadata");
        if (old is not null && entries.All.Count == 0)
        {
            // An existing object without managedFields stays untracked until its first apply.
            metadata?.Remove("managedFields");
            return;
        }

        TypedPlace root = new(schema.OpenValue, null);
        WholeValueOwners.Expand(entries, old, root);
        Update(entries, old ?? [], @new, ManagerId.Of(manager, false, apiVersion, subresource), apiVersion, now, schema, ignored);
        WholeValueOwners.Exempt(entries, @new, root);
        entries.WriteTo(@new);
    }

    internal static void Update(ManagerEntries entries, JsonObject old, JsonObject @new, ManagerId self, string apiVersion,
        DateTimeOffset now, TypeSchema schema, FieldSet ignored)
    {
        Comparison comparison = TypedWalks.Compare(old, @new, new TypedPlace(schema.OpenValue, null), ignored);
        FieldSet changed = comparison.Changed;
        FieldSet taken = changed.Difference(Stripped), lost = changed.Union(comparison.Removed);

        // Most updates change only the values of their manager's own fields, whose set then stays the same object.
        ManagerEntry? own = entries.All.GetValueOrDefault(self);
        bool keepsSet = own is not null && own.Set.Covers(taken) && !own.Set.Overlaps(lost.Difference(taken));
        entries.TakeFromOthers(lost, keepsSet ? self : null);
        if (!taken.IsEmpty)
        {
            FieldSet set = keepsSet ? own!.Set : entries.All.GetValueOrDefault(self)?.Set.Union(taken) ?? taken;
            entries.Put(self, new ManagerEntry(apiVersion, KubeTime.Format(now), set) { Read = own?.Read });
        }

        entries.CapUpdaters();
    }

    /// <summary>
    /// The fields that a request cannot own because the strategy resets them: status in the main resource, spec in /status.
    /// </summary>
    internal static FieldSet Ignored(string subresource, TypeSchema schema) => Ignored(subresource, schema.Field("status") is not null, []);

    /// <param name="keepsStatus">True if a write to the main resource cannot change the status.</param>
    /// <param name="keptMetadata">The fields of the metadata that a write to the status cannot change.</param>
    internal static FieldSet Ignored(string subresource, bool keepsStatus, IReadOnlyList<string> keptMetadata) => subresource switch
    {
        "" when keepsStatus => Status,
        "status" => OfStatus.GetValue(keptMetadata, static kept => Paths(["spec", .. kept.Select(static name => "metadata." + name)])),
        _ => new FieldSet(),
    };

    internal static JsonObject WithoutManagedFields(JsonObject? obj)
    {
        JsonObject copy = (JsonObject?)obj?.DeepClone() ?? [];
        copy.Object("metadata")?.Remove("managedFields");
        return copy;
    }

    private static FieldSet Paths(params ReadOnlySpan<string> paths)
    {
        FieldSet set = new();
        foreach (string path in paths)
        {
            set.Insert([.. path.Split('.').Select(PathElements.Field)]);
        }

        return set;
    }
}
