using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Apply;

/// <summary>
/// Server-side apply (KEP-555): merges a configuration into the live object, removes the fields that the manager applied earlier but now
/// omits, and reports conflicts with fields that other managers own.
/// </summary>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/util/managedfields, sigs.k8s.io/structured-merge-diff/merge Updater</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class ServerSideApply
{
    private const string LastApplied = "kubectl.kubernetes.io/last-applied-configuration";
    private const string Kubectl = "kubectl";

    /// <summary>Applies a configuration as the given field manager; with <c>force</c> it takes over conflicting fields.</summary>
    /// <param name="live">The stored object; null if the apply creates it.</param>
    /// <param name="config">The caller's configuration as it was written, with its nulls and empty lists. It is not modified.</param>
    /// <returns>A new object with its managedFields, to be decoded, defaulted, validated and stored.</returns>
    /// <exception cref="StatusException">Conflict with one cause per field, or BadRequest.</exception>
    public static JsonObject Apply(
        JsonObject? live, JsonObject config, string manager, bool force, string apiVersion, string subresource, DateTimeOffset now,
        TypeSchema schema) =>
        Apply(live, config, manager, force, apiVersion, subresource, now, schema, ManagedFields.UsualFilter(subresource, schema));

    internal static JsonObject Apply(
        JsonObject? live, JsonObject config, string manager, bool force, string apiVersion, string subresource, DateTimeOffset now,
        TypeSchema schema, FieldFilter filter)
    {
        string version = config.Text("apiVersion");
        if (version != apiVersion)
        {
            throw Bad($"Incorrect version specified in apply patch. Specified patch version: {version}, expected: {apiVersion}");
        }

        if (config.Object("metadata").Has("managedFields"))
        {
            throw Bad("metadata.managedFields must be nil");
        }

        TypedPlace root = new(schema.OpenValue, null);
        Check(config, root, FieldPath.Root, config, apiVersion);
        JsonObject before = ManagedFields.WithoutManagedFields(live);
        ManagerEntries entries = ManagerEntries.Read(live.Object("metadata").Array("managedFields"), schema) ?? new ManagerEntries();
        if (live is not null && entries.All.Count == 0)
        {
            // The object has no managedFields yet: assign its existing fields to the manager "before-first-apply".
            ManagerId first = ManagerId.Of("before-first-apply", false, apiVersion, subresource);
            ManagedFields.Update(entries, [], before, first, apiVersion, now, schema, filter);
        }

        WholeValueOwners.Expand(entries, before, root);
        Run run = new(entries, before, config, ManagerId.Of(manager, true, apiVersion, subresource), apiVersion, now, schema, filter);
        JsonObject result = run.Merged();
        Comparison comparison = run.Compare(result);
        List<(ManagerId Manager, FieldSet Set)> conflicts = force ? [] : run.Conflicts(comparison);
        if (conflicts.Count > 0 && manager == Kubectl)
        {
            conflicts = WithoutLastApplied(conflicts, before, apiVersion, root);
        }

        if (conflicts.Count > 0)
        {
            throw new StatusException(ApplyConflicts.ToStatus(conflicts));
        }

        run.Settle(result, comparison, create: live is null);
        if (manager == Kubectl)
        {
            RenewLastApplied(result, config);
        }

        return result;
    }

    // Each item of a keyed list needs a unique key, because ownership is tracked by key.
    private static void Check(JsonNode? value, TypedPlace place, FieldPath path, JsonObject config, string apiVersion)
    {
        if (place.ShapeOf(value) == TypedShape.Items)
        {
            HashSet<string> seen = new(StringComparer.Ordinal);
            int index = 0;
            foreach (JsonNode? item in value as JsonArray ?? [])
            {
                string element = PathElements.OfItem(item, place.Field!);
                if (FaultOfItem(item, element, place.Field!) is { } fault)
                {
                    throw Untyped($"{Dotted(path)}: element {index}: {fault}");
                }

                if (!seen.Add(element))
                {
                    throw Untyped($"{Dotted(path)}: duplicate entries for key {PathElements.Show([element])}");
                }

                Check(item, place.Item, path.Index(index++), config, apiVersion);
            }
        }
        else if (value is JsonArray atomic && place.Value.Kind == ValueKind.List)
        {
            for (int i = 0; i < atomic.Count; i++)
            {
                Check(atomic[i], place.Item, path.Index(i), config, apiVersion);
            }
        }
        else if (value is JsonObject fields && place.Value.Kind is ValueKind.Object or ValueKind.Map)
        {
            foreach ((string name, JsonNode? item) in fields)
            {
                Check(item, place.Child(name), path.Child(name), config, apiVersion);
            }
        }

        StatusException Untyped(string why) => Bad(
            $"failed to create typed patch object ({config.Object("metadata").Text("namespace")}/{config.Object("metadata").Text("name")}; "
                + $"{apiVersion}, Kind={config.Text("kind")}): {why}");
    }

    private static string? FaultOfItem(JsonNode? item, string element, FieldSchema list) => item switch
    {
        null when list.ListType == ListType.Set => "associative list without keys has an element that's an explicit null",
        null => "associative list with keys may not have a null element",
        _ when element == PathElements.NoKeys => "associative list with keys has an element that omits all key fields "
            + $"[\"{string.Join("\" \"", list.ListMapKeys)}\"] (and doesn't have default values for any key fields)",
        _ => null,
    };

    private static string Dotted(FieldPath path) => "." + path;

    // Migration from client-side apply: "kubectl" may take over fields that still have the values in the last-applied annotation.
    private static List<(ManagerId Manager, FieldSet Set)> WithoutLastApplied(
        List<(ManagerId Manager, FieldSet Set)> conflicts, JsonObject live, string apiVersion, TypedPlace root)
    {
        string text = live.Object("metadata").Object("annotations").Text(LastApplied);
        JsonObject? applied = ParseQuietly(text);
        if (applied is null || applied.Text("apiVersion") != apiVersion)
        {
            return conflicts;
        }

        Comparison since = new(applied, live, root, FieldFilter.All);
        FieldSet allowed = TypedWalks.ToFieldSet(applied, root).Difference(since.Changed).Difference(since.Removed);
        return [.. conflicts.Select(c => (c.Manager, Set: c.Set.Difference(allowed))).Where(c => !c.Set.IsEmpty)];
    }

    // Keep the last-applied annotation current, so that the user can return to client-side apply.
    private static void RenewLastApplied(JsonObject result, JsonObject config)
    {
        JsonObject? annotations = result.Object("metadata").Object("annotations");
        if (annotations.Text(LastApplied).Length == 0)
        {
            return;
        }

        JsonObject applied = (JsonObject)config.DeepClone();
        applied.Object("metadata").Object("annotations")?.Remove(LastApplied);
        string text = applied.ToJsonString();
        if (text.Length <= ObjectMetaValidation.AnnotationBytesMax / 2)
        {
            annotations![LastApplied] = text + "\n";
        }
        else
        {
            annotations!.Remove(LastApplied);
        }
    }

    private static JsonObject? ParseQuietly(string text)
    {
        try
        {
            return text.Length == 0 ? null : JsonBytes.ParseObject(System.Text.Encoding.UTF8.GetBytes(text));
        }
        catch (JsonException)
        {
            return null;
        }
    }

    private static StatusException Bad(string message) => new(Status.BadRequest(message));

    /// <summary>The state of one apply operation.</summary>
    private sealed class Run(
        ManagerEntries entries, JsonObject live, JsonObject config, ManagerId self, string apiVersion, DateTimeOffset now,
        TypeSchema schema, FieldFilter filter)
    {
        private readonly TypedPlace _root = new(schema.OpenValue, null);
        private readonly FieldSet _claimed = TypedWalks.ToFieldSet(config, new TypedPlace(schema.OpenValue, null), filter);
        private readonly FieldSet? _last = entries.All.GetValueOrDefault(self)?.Set;
        private readonly string? _lastTime = entries.All.GetValueOrDefault(self)?.Time;

        public JsonObject Merged()
        {
            JsonObject merged = TypedWalks.Merge(live, config, _root);
            if (_last is null || _claimed.Covers(_last))
            {
                return merged;
            }

            // Prune: remove the fields of this manager's last apply, then restore those that any manager still owns.
            // Kubernetes: sigs.k8s.io/structured-merge-diff/merge Updater.prune
            FieldSet last = TypedWalks.WithNamedFields(_last, _root);
            FieldSet owned = entries.All.Where(e => e.Key != self).Aggregate(_claimed, (all, e) => all.Union(e.Value.Set));
            owned = TypedWalks.WithNamedFields(owned, _root);
            FieldSet all = TypedWalks.WithNamedFields(TypedWalks.ToFieldSet(merged, _root), _root);
            JsonObject pruned = TypedWalks.Remove(merged, last, _root);
            pruned = TypedWalks.Remove(merged, all.Difference(SetOf(pruned).Union(owned)), _root);
            return TypedWalks.Remove(merged, all.Difference(SetOf(pruned)).Intersection(last).Difference(_claimed), _root);
        }

        public Comparison Compare(JsonObject result) => new(live, result, _root, filter, _claimed);

        public List<(ManagerId Manager, FieldSet Set)> Conflicts(Comparison comparison) => entries.ConflictsWith(comparison.Changed, self);

        public void Settle(JsonObject result, Comparison comparison, bool create)
        {
            entries.TakeFromOthers(comparison.Changed.Union(comparison.Removed), self);
            bool changed = create || !JsonNode.DeepEquals(live, result);
            FieldSet set = _claimed.Difference(ManagedFields.Stripped);
            entries.Put(self, new ManagerEntry(apiVersion, changed ? KubeTime.Format(now) : _lastTime, set));
            WholeValueOwners.Exempt(entries, result, _root);
            entries.WriteTo(result);
        }

        private FieldSet SetOf(JsonObject obj) => TypedWalks.WithNamedFields(TypedWalks.ToFieldSet(obj, _root), _root);
    }
}
