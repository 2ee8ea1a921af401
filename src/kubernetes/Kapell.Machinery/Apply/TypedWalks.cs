using System.Text.Json.Nodes;

namespace Kapell.Machinery.Apply;

/// <summary>
/// The schema-guided traversals that server-side apply is built from. They do not modify their inputs, and results share no nodes with
/// them. The decoder's depth limit bounds the recursion.
/// </summary>
/// <remarks>Kubernetes: sigs.k8s.io/structured-merge-diff/typed ToFieldSet, Merge, RemoveItems</remarks>
internal static class TypedWalks
{
    /// <summary>Returns the field paths that an applied configuration sets.</summary>
    public static FieldSet ToFieldSet(JsonNode? value, TypedPlace root, FieldFilter? filter = null)
    {
        FieldSet set = new();
        Claim(value, root, [], set, filter);
        return set;
    }

    /// <summary>Returns the live object with the configuration merged into it.</summary>
    public static JsonObject Merge(JsonObject live, JsonObject config, TypedPlace root) => (JsonObject)MergeNode(live, config, root)!;

    /// <summary>Returns the object without the fields in the set; an object or list that loses all its content becomes null.</summary>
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

    private static void Claim(JsonNode? value, TypedPlace place, List<string> path, FieldSet set, FieldFilter? filter)
    {
        void ClaimChild(string element, JsonNode? child, TypedPlace at, bool isMember)
        {
            path.Add(element);
            if (filter?.Skips(path) != true)
            {
                Claim(child, at, path, set, filter);
                if (isMember)
                {
                    set.Insert(path);
                }
            }

            path.RemoveAt(path.Count - 1);
        }

        TypedShape shape = place.ShapeOf(value);
        if (shape == TypedShape.Leaf)
        {
            set.Insert(path);
        }
        else if (shape == TypedShape.Items)
        {
            foreach (KeyedItem item in place.Items(value))
            {
                ClaimChild(item.Element, item.IsDuplicate ? null : item.Value, place.Item, isMember: true);
            }
        }
        else
        {
            foreach ((string name, JsonNode? item) in value as JsonObject ?? [])
            {
                bool isMember = item is null or JsonObject { Count: 0 } || place.Value.Type?.Field(name) is null;
                ClaimChild(PathElements.Field(name), item, place.Child(name), isMember);
            }
        }
    }

    private static JsonNode? MergeNode(JsonNode? live, JsonNode? config, TypedPlace place)
    {
        TypedShape shape = place.ShapeOf(config ?? live);
        if (config is null)
        {
            // An applied null replaces a leaf, but leaves the fields of an object to their owners.
            return shape == TypedShape.Leaf || !place.HasChildren(live) ? null : live?.DeepClone();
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
        List<KeyedItem> old = place.Items(live);
        List<KeyedItem> over = place.Items(config);
        HashSet<string> named = [.. over.Select(o => o.Element)];
        Dictionary<string, JsonNode?> known = new(StringComparer.Ordinal);
        foreach (KeyedItem item in old)
        {
            // An applied item replaces all duplicates of its key.
            known[item.Element] = item.IsDuplicate ? null : item.Value;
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
                    result.Add(old[at].Value?.DeepClone());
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
            if (child is not { Member: true })
            {
                result[name] = child is null ? item?.DeepClone() : RemoveNode(item, child, place.Child(name));
            }
        }

        return result.Count > 0 || KeepsImpliedField(place, gone) ? result : null;
    }

    private static bool KeepsImpliedField(TypedPlace place, FieldSet gone) =>
        Array.Exists(place.Value.Type?.AlwaysWritten ?? [], field => gone.Child(field.PathElement) is not { Member: true });
}
