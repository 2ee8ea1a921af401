using System.Text.Json.Nodes;

namespace Kapell.Machinery.Apply;

/// <summary>The paths added, modified and removed between two objects.</summary>
internal sealed record Comparison(FieldSet Added, FieldSet Modified, FieldSet Removed)
{
    public FieldSet Changed => Added.Union(Modified);

    /// <summary>The fields that the write cannot change whatever its body says; none is deeper than a field of the metadata.</summary>
    public FieldSet? Ignored { get; init; }

    public bool Skips(List<string> path) => path.Count <= 2 && (path is ["f:metadata", "f:managedFields"] || Ignored?.Has(path) == true);
}

/// <summary>
/// The schema-guided traversals that server-side apply is built from. They do not modify their inputs, and results share no nodes with
/// them. The decoder's depth limit bounds the recursion.
/// </summary>
/// <remarks>Kubernetes: sigs.k8s.io/structured-merge-diff/typed ToFieldSet, Compare, Merge, RemoveItems</remarks>
internal static class TypedWalks
{
    private static readonly JsonObject NoFields = [];

    /// <summary>Returns the field paths that an applied configuration sets.</summary>
    public static FieldSet ToFieldSet(JsonNode? value, TypedPlace root)
    {
        FieldSet set = new();
        Claim(value, root, [], set);
        return set;
    }

    public static Comparison Compare(JsonObject before, JsonObject after, TypedPlace root, FieldSet? ignored = null)
    {
        Comparison result = new(new FieldSet(), new FieldSet(), new FieldSet()) { Ignored = ignored };
        Compare(before, after, root, [], result);
        return result;
    }

    /// <summary>Returns the live object with the configuration merged into it.</summary>
    public static JsonObject Merge(JsonObject live, JsonObject config, TypedPlace root) => (JsonObject)MergeNode(live, config, root)!;

    /// <summary>Returns the object without the fields in the set; objects that become empty are removed too.</summary>
    public static JsonObject Remove(JsonObject value, FieldSet gone, TypedPlace root) => RemoveNode(value, gone, root) as JsonObject ?? [];

    /// <summary>Returns the set plus the declared parent fields of its members.</summary>
    /// <remarks>Kubernetes: sigs.k8s.io/structured-merge-diff/fieldpath Set.EnsureNamedFieldsAreMembers</remarks>
    public static FieldSet WithNamedFields(FieldSet set, TypedPlace root)
    {
        FieldSet result = new();
        set.ForEach(path =>
        {
            result.Insert(path);
            TypedPlace place = root;
            for (int i = 0; i < path.Count - 1; i++)
            {
                bool named = path[i].StartsWith("f:", StringComparison.Ordinal);
                if (named && place.Value.Type?.Field(path[i][2..]) is not null)
                {
                    result.Insert([.. path.Take(i + 1)]);
                }

                place = named ? place.Child(path[i][2..]) : place.Value.Items is null ? place : place.Item;
            }
        });
        return result;
    }

    private static void Claim(JsonNode? value, TypedPlace place, List<string> path, FieldSet set)
    {
        TypedShape shape = place.ShapeOf(value);
        if (shape == TypedShape.Leaf)
        {
            set.Insert(path);
        }
        else if (shape == TypedShape.Items)
        {
            foreach ((string element, JsonNode? item) in place.Items(value))
            {
                path.Add(element);
                Claim(item, place.Item, path, set);
                set.Insert(path);
                path.RemoveAt(path.Count - 1);
            }
        }
        else
        {
            foreach ((string name, JsonNode? item) in value as JsonObject ?? [])
            {
                path.Add(PathElements.Field(name));
                Claim(item, place.Child(name), path, set);
                bool emptyObject = item is null or JsonObject { Count: 0 };
                if (emptyObject || place.Value.Type?.Field(name) is null)
                {
                    set.Insert(path);
                }

                path.RemoveAt(path.Count - 1);
            }
        }
    }

    private static void Compare(JsonNode? before, JsonNode? after, TypedPlace place, List<string> path, Comparison result)
    {
        if ((before is null && after is null) || result.Skips(path))
        {
            return;
        }

        bool bothEmpty = TypedPlace.IsEmpty(before) && TypedPlace.IsEmpty(after);
        if (bothEmpty && place.AlwaysThere)
        {
            return;
        }

        TypedShape shape = place.ShapeOf(after ?? before);
        if (before is not null && place.ShapeOf(before) != shape)
        {
            // A free-form value changes its type: the fields of the old object are removed, or those of the new one added.
            Comparison inside = new(new FieldSet(), new FieldSet(), new FieldSet());
            Compare(before, null, place, path, inside);
            Compare(null, after, place, path, inside);
            inside.Removed.ForEach(p => (p.Count == path.Count ? result.Modified : result.Removed).Insert(p));
            inside.Added.ForEach(p => (p.Count == path.Count ? result.Modified : result.Added).Insert(p));
            return;
        }

        if (shape == TypedShape.Leaf || bothEmpty)
        {
            Mark(before, after, path, result);
            if (before is not null && after is not null && !JsonNode.DeepEquals(before, after))
            {
                result.Modified.Insert(path);
            }

            return;
        }

        if (shape == TypedShape.Items)
        {
            Dictionary<string, JsonNode?> old = before is null ? [] : place.Items(before).ToDictionary(i => i.Element, i => i.Item);
            foreach ((string element, JsonNode? item) in place.Items(after))
            {
                old.Remove(element, out JsonNode? twin);
                CompareChild(twin, item, element, place.Item, path, result);
            }

            foreach ((string element, JsonNode? item) in old)
            {
                CompareChild(item, null, element, place.Item, path, result);
            }
        }
        else
        {
            CompareFields(before as JsonObject ?? NoFields, after as JsonObject ?? NoFields, place, path, result);
        }

        // An added or removed list, map or object is recorded as a path itself, in addition to its contents.
        if (!place.AlwaysThere)
        {
            Mark(before, after, path, result);
        }
    }

    private static void CompareFields(JsonObject old, JsonObject now, TypedPlace place, List<string> path, Comparison result)
    {
        foreach ((string name, JsonNode? item) in now)
        {
            (bool wasThere, TypedPlace child) = (old.TryGetPropertyValue(name, out JsonNode? twin), place.Child(name));
            if (wasThere && child.AllowsNull && (twin is null) != (item is null) && (twin ?? item) is { } filled
                && !TypedPlace.IsEmpty(filled) && child.ShapeOf(filled) != TypedShape.Leaf)
            {
                // Between null and a filled object or list only the content changes: the field itself keeps its owners.
                JsonNode empty = filled is JsonArray ? new JsonArray() : new JsonObject();
                CompareChild(twin ?? empty, item ?? empty, PathElements.Field(name), child, path, result);
                continue;
            }

            CompareChild(twin, item, child.Field is { } field && field.Name == name ? field.PathElement : PathElements.Field(name), child,
                path, result);
            if (item is null && child.AllowsNull && (!wasThere || twin is not null))
            {
                (wasThere ? result.Modified : result.Added).Insert([.. path, PathElements.Field(name)]);
            }
        }

        foreach ((string name, JsonNode? item) in old)
        {
            if (now.ContainsKey(name))
            {
                continue;
            }

            CompareChild(item, null, PathElements.Field(name), place.Child(name), path, result);
            if (item is null && place.Child(name).AllowsNull)
            {
                result.Removed.Insert([.. path, PathElements.Field(name)]);
            }
        }
    }

    private static void CompareChild(JsonNode? before, JsonNode? after, string element, TypedPlace place, List<string> path,
        Comparison result)
    {
        path.Add(element);
        Compare(before, after, place, path, result);
        path.RemoveAt(path.Count - 1);
    }

    private static void Mark(JsonNode? before, JsonNode? after, List<string> path, Comparison result)
    {
        if (path.Count > 0 && before is null)
        {
            result.Added.Insert(path);
        }
        else if (path.Count > 0 && after is null)
        {
            result.Removed.Insert(path);
        }
    }

    private static JsonNode? MergeNode(JsonNode? live, JsonNode? config, TypedPlace place)
    {
        TypedShape shape = place.ShapeOf(config ?? live);
        if (config is null)
        {
            // An applied null replaces a leaf, but leaves the fields of an object to their owners.
            return place.AllowsNull && (shape == TypedShape.Leaf || TypedPlace.IsEmpty(live)) ? null : live?.DeepClone();
        }

        if (live is null || shape == TypedShape.Leaf || shape != place.ShapeOf(live))
        {
            return config.DeepClone();
        }

        if (shape == TypedShape.Items)
        {
            return MergeItems(live, config, place);
        }

        JsonObject result = [];
        JsonObject over = config as JsonObject ?? [];
        foreach ((string name, JsonNode? value) in live as JsonObject ?? [])
        {
            result[name] = over.ContainsKey(name) ? MergeNode(value, over[name], place.Child(name)) : value?.DeepClone();
        }

        foreach ((string name, JsonNode? value) in over)
        {
            if (!result.ContainsKey(name))
            {
                result[name] = value?.DeepClone();
            }
        }

        return result;
    }

    // Items in both lists take the configuration's order. Items only in the live list stay before the next shared item, and new items
    // follow them.
    // Kubernetes: sigs.k8s.io/structured-merge-diff/typed/merge.go
    private static JsonArray MergeItems(JsonNode live, JsonNode config, TypedPlace place)
    {
        List<(string Element, JsonNode? Item)> old = place.Items(live);
        List<(string Element, JsonNode? Item)> over = place.Items(config);
        HashSet<string> named = [.. over.Select(o => o.Element)];
        Dictionary<string, JsonNode?> known = new(StringComparer.Ordinal);
        foreach ((string element, JsonNode? item) in old)
        {
            known.TryAdd(element, item);
        }

        Queue<string> shared = new(over.Select(o => o.Element).Where(known.ContainsKey));
        JsonArray result = [];
        int at = 0;
        foreach ((string element, JsonNode? item) in over)
        {
            // Copy live-only items up to the next shared item; shared items that come later in the configuration are skipped here.
            for (; at < old.Count && (!named.Contains(old[at].Element)
                || (shared.TryPeek(out string? next) && next != old[at].Element)); at++)
            {
                if (!named.Contains(old[at].Element))
                {
                    result.Add(old[at].Item?.DeepClone());
                }
            }

            result.Add(known.TryGetValue(element, out JsonNode? twin) ? MergeNode(twin, item, place.Item) : item?.DeepClone());
            if (shared.TryPeek(out string? first) && first == element)
            {
                shared.Dequeue();
                at += at < old.Count && old[at].Element == element ? 1 : 0;
            }
        }

        foreach ((string element, JsonNode? item) in old.Skip(at).Where(o => !named.Contains(o.Element)))
        {
            result.Add(item?.DeepClone());
        }

        return result;
    }

    private static JsonNode? RemoveNode(JsonNode? value, FieldSet gone, TypedPlace place)
    {
        if (value is null || place.ShapeOf(value) == TypedShape.Leaf)
        {
            return value?.DeepClone();
        }

        if (value is JsonArray)
        {
            JsonArray kept = [];
            foreach ((string element, JsonNode? item) in place.Items(value))
            {
                FieldSet? child = gone.Child(element);
                if (child is not { Member: true })
                {
                    kept.Add(child is null ? item?.DeepClone() : RemoveNode(item, child, place.Item));
                }
            }

            return kept.Count > 0 ? kept : null;
        }

        JsonObject result = [];
        foreach ((string name, JsonNode? item) in value as JsonObject ?? [])
        {
            FieldSet? child = gone.Child(PathElements.Field(name));
            if (child is { Member: true })
            {
                continue;
            }

            JsonNode? left = child is null ? item?.DeepClone() : RemoveNode(item, child, place.Child(name));
            if (left is not null || child is null || item is null || place.Child(name).AllowsNull)
            {
                result[name] = left;
            }
        }

        return result.Count > 0 ? result : null;
    }
}
