using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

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
        TypeSchema schema, FieldFilter filter, IOtherVersions? versions = null)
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
        ManagerEntries entries = ManagerEntries.Of(live, schema);
        if (live is not null && entries.All.Count == 0)
        {
            // The object has no managedFields yet: assign its existing fields to the manager "before-first-apply".
            ManagerId first = ManagerId.Of("before-first-apply", false, apiVersion, subresource);
            using IndexedObject untracked = new(before, root.Value);
            ManagedFields.Update(entries, null, untracked, first, now, filter);
        }

        entries.Versions = versions;
        WholeValueOwners.Expand(entries, before, root);
        Run run = new(entries, before, config, ManagerId.Of(manager, true, apiVersion, subresource), apiVersion, now, schema, filter);
        JsonObject result = run.Merged();
        VersionedChange change = run.Compare(result);
        List<(ManagerId Manager, FieldSet Set)> conflicts = force ? [] : run.Conflicts(change);
        if (conflicts.Count > 0 && manager == Kubectl)
        {
            conflicts = WithoutLastApplied(conflicts, before, apiVersion, root);
        }

        if (conflicts.Count > 0)
        {
            throw new StatusException(ApplyConflicts.ToStatus(conflicts));
        }

        run.Settle(result, change, create: live is null);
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

        Comparison since = Comparison.Of(applied, live, root.Value, FieldFilter.All);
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
        private readonly ManagerEntry? _last = entries.All.GetValueOrDefault(self);

        public JsonObject Merged()
        {
            JsonObject merged = TypedWalks.Merge(live, config, _root);
            bool omitsNothing = _last is null || (VersionOf(_last) == apiVersion && _claimed.Covers(_last.Set));
            return omitsNothing ? merged : Pruned(new View(merged, apiVersion, _root), _last!);
        }

        public VersionedChange Compare(JsonObject result) =>
            new(new IndexedObject(live, _root.Value), new IndexedObject(result, _root.Value), apiVersion,
                Comparison.Of(live, result, _root.Value, filter, _claimed), filter, entries.Versions);

        public List<(ManagerId Manager, FieldSet Set)> Conflicts(VersionedChange change) => entries.ConflictsWith(change, self);

        public void Settle(JsonObject result, VersionedChange change, bool create)
        {
            entries.TakeFromOthers(change, self);
            bool changed = create || !JsonNode.DeepEquals(live, result);
            FieldSet set = _claimed.Difference(ManagedFields.Stripped);
            entries.Put(self, new ManagerEntry(apiVersion, changed ? KubeTime.Format(now) : _last?.Time, set));
            WholeValueOwners.Exempt(entries, result, _root);
            entries.WriteTo(result);
        }

        /// <summary>Removes the fields of this manager's last apply, then restores those that any manager owns in its version.</summary>
        /// <remarks>Kubernetes: sigs.k8s.io/structured-merge-diff/merge Updater.prune</remarks>
        private JsonObject Pruned(View merged, ManagerEntry lastApply)
        {
            View former = In(VersionOf(lastApply), merged);
            FieldSet last = TypedWalks.WithNamedFields(lastApply.Set, former.Root);
            View pruned = former.Without(last);
            IEnumerable<ManagerEntry> owners =
                entries.All.Where(e => e.Key != self).Select(static e => e.Value).Append(new ManagerEntry(apiVersion, null, _claimed));
            foreach (IGrouping<string, ManagerEntry> same in owners.GroupBy(VersionOf).OrderBy(same => same.Key != former.Version))
            {
                View whole = In(same.Key, former);
                FieldSet owned = same.Aggregate(new FieldSet(), static (all, e) => all.Union(e.Set));
                owned = TypedWalks.WithNamedFields(owned, whole.Root);
                pruned = whole.Without(whole.Paths.Difference(In(same.Key, pruned).Paths.Union(owned)));
            }

            FieldSet gone = former.Paths.Difference(In(former.Version, pruned).Paths).Intersection(last);
            return In(apiVersion, former.Without(former.Version == apiVersion ? gone.Difference(_claimed) : gone)).Value;
        }

        private string VersionOf(ManagerEntry entry) =>
            entries.Versions?.SchemaOf(entry.ApiVersion) is null ? apiVersion : entry.ApiVersion;

        private View In(string version, View view)
        {
            if (version == view.Version)
            {
                return view;
            }

            TypedPlace root = new((entries.Versions!.SchemaOf(version) ?? schema).OpenValue, null);
            return new View(entries.Versions.Convert(view.Value, view.Version, version), version, root);
        }
    }

    /// <summary>An object in one API version.</summary>
    private sealed record View(JsonObject Value, string Version, TypedPlace Root)
    {
        public FieldSet Paths => field ??= TypedWalks.WithNamedFields(TypedWalks.ToFieldSet(Value, Root), Root);

        public View Without(FieldSet paths) => new(TypedWalks.Remove(Value, paths, Root), Version, Root);
    }
}
