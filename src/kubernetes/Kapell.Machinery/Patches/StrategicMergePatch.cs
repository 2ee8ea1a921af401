using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Machinery.Patches;

/// <summary>
/// Strategic merge patch: objects are merged, and lists are merged by key where the schema says so. Supports the directives <c>$patch</c>,
/// <c>$deleteFromPrimitiveList/x</c>, <c>$setElementOrder/x</c> and <c>$retainKeys</c>, with upstream's error messages. The parser's depth
/// limit bounds the recursion.
/// </summary>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/util/strategicpatch</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class StrategicMergePatch
{
    private const string Directive = "$patch";
    private const string RetainKeys = "$retainKeys";
    private const string DeletePrefix = "$deleteFromPrimitiveList/";
    private const string OrderPrefix = "$setElementOrder/";
    private const string BadOrder = "invalid patch format of setElementOrder list";
    private const string BadRetain = "invalid patch format of retainKeys";

    /// <summary>Parses a UTF-8 strategic merge patch and returns a patched copy of the target.</summary>
    /// <exception cref="StatusException">BadRequest: the patch is not an object or has an invalid directive.</exception>
    public static JsonObject Apply(JsonObject target, ReadOnlyMemory<byte> patch, TypeSchema schema) =>
        PatchBody.ApplyToCopy(target, PatchBody.Object(patch), schema.OpenValue, Edit);

    /// <summary>Returns a patched copy of the target; neither input is modified.</summary>
    public static JsonObject Apply(JsonObject target, JsonObject patch, TypeSchema schema) =>
        PatchBody.ApplyToCopy(target, new(JsonBytes.Of(patch), ValueSchema.AnyJson), schema.OpenValue, Edit);

    /// <summary>Patches an object in place, by its index's schema. The patch is used up.</summary>
    internal static void Edit(JsonView original, JsonView patch)
    {
        if (patch.Field(Directive) is { IsIndexed: true } marker)
        {
            JsonNode? directive = marker.ToNode();
            marker.Remove();
            original.SetJson(directive.AsText() switch
            {
                "replace" => patch.Bytes,
                "delete" => "{}"u8,
                _ => throw UnknownDirective(directive, patch),
            });
            return;
        }

        ApplyRetainKeys(original, patch);
        ApplyElementOrders(original, patch);
        foreach (JsonView change in patch)
        {
            if (NameAfter(DeletePrefix, change) is { } list)
            {
                DeleteFromList(original.Field(list), change);
            }
            else
            {
                MergeField(original, change);
            }
        }
    }

    private static void MergeField(JsonView original, JsonView change)
    {
        JsonView old = original.FieldLike(change);
        bool areObjects = old.IsObject && change.IsObject, areLists = old.IsList && change.IsList;
        if (areObjects && old.Declaration?.PatchStrategy.Contains("replace") != true)
        {
            Edit(old, change);
        }
        else if (areLists && old.Declaration is { Merges: true })
        {
            MergeList(old, change);
        }
        else if (areObjects || areLists || (change.Exists && Clean(change)))
        {
            (old.IsIndexed ? old : original.FieldOrNull(change.Name)).SetJson(change.Bytes);
        }
        else
        {
            old.Remove();
        }
    }

    private static void MergeList(JsonView original, JsonView patch)
    {
        if (!AreOfObjects(original, patch))
        {
            List<MergeItem> present = MergeItem.All(original, ""), added = MergeItem.All(patch, "");
            MergeItem.Arrange(original, present.Concat(added).DistinctBy(static item => item.Key), added, present);
            return;
        }

        string key = original.Declaration!.PatchMergeKey;
        if (key.Length == 0)
        {
            throw PatchBody.Bad($"cannot merge lists without merge key for {original.Schema.Items?.Type?.GoName}");
        }

        (List<MergeItem> kept, List<MergeItem> changes) = ApplyItemDirectives(MergeItem.All(original, key), MergeItem.All(patch, key), key);
        List<MergeItem> merged = [.. kept];
        Dictionary<string, int> places = MergeItem.PlacesIn(kept);
        foreach (MergeItem change in changes)
        {
            if (places.TryAdd(change.Key!, merged.Count))
            {
                merged.Add(change with { Value = original.Add(change.Value.Bytes) });
            }
            else
            {
                Edit(merged[places[change.Key!]].Value, change.Value);
            }
        }

        MergeItem.Arrange(original, merged, changes, kept);
    }

    private static (List<MergeItem> Kept, List<MergeItem> Changes) ApplyItemDirectives(
        List<MergeItem> before, List<MergeItem> patch, string key)
    {
        List<MergeItem> changes = [];
        HashSet<string?> deleted = [];
        bool replace = false;
        foreach (MergeItem item in patch)
        {
            JsonView directive = item.Value.Field(Directive);
            switch (directive.AsText())
            {
                case null when !directive.IsIndexed:
                    RequireKey(item, key);
                    changes.Add(item);
                    break;
                case "delete":
                    RequireKey(item, key);
                    deleted.Add(item.Key);
                    break;
                case "replace":
                    replace = true;
                    break;
                case "merge":
                    throw PatchBody.Bad("merging lists cannot yet be specified in the patch");
                default:
                    throw UnknownDirective(directive.ToNode(), item.Value);
            }
        }

        return replace ? (changes, []) : (before.FindAll(item => !deleted.Contains(item.Key)), changes);
    }

    private static void ApplyElementOrders(JsonView original, JsonView patch)
    {
        List<string>? lists = null;
        foreach (JsonView member in patch)
        {
            if (NameAfter(OrderPrefix, member) is { } name)
            {
                (lists ??= []).Add(name);
            }
        }

        for (int i = 0; i < lists?.Count; i++)
        {
            JsonView order = patch.Field(OrderPrefix + lists[i]), changes = patch.Field(lists[i]);
            ApplyElementOrder(original, lists[i], order.IsList ? order : throw PatchBody.Bad(BadOrder), changes);
            order.Remove();
            changes.Remove();
        }
    }

    private static void ApplyElementOrder(JsonView original, string name, JsonView directive, JsonView changes)
    {
        JsonView list = original.Field(name);
        if (list is { Exists: true, IsList: false } || changes is { Exists: true, IsList: false })
        {
            throw PatchBody.Bad("expected a list, but received another kind");
        }

        if (!list.Exists && !changes.Exists)
        {
            return;
        }

        list = original.FieldOrNull(name);
        string key = list.Declaration?.PatchMergeKey ?? "";
        List<MergeItem> order = MergeItem.All(directive, key), server = MergeItem.All(list, key);
        if (changes.Exists)
        {
            CheckOrder(changes, order, key);
            MergeField(original, changes);
        }

        List<MergeItem> merged = MergeItem.All(list, key);
        foreach (MergeItem item in key.Length > 0 ? merged.Concat(order) : [])
        {
            RequireKey(item.Value.IsObject ? item : throw PatchBody.Bad("expected a map, but received a list item of another kind"), key);
        }

        MergeItem.Arrange(list, merged, order, server);
    }

    // Every item in the patch, except deletions, must appear in the $setElementOrder list in the same order.
    private static void CheckOrder(JsonView changes, List<MergeItem> order, string key)
    {
        int at = 0;
        foreach (MergeItem item in order.Count == 0 ? [] : MergeItem.All(changes, key))
        {
            if (item.Value.Field(Directive).IsIndexed)
            {
                continue;
            }

            RequireKey(key.Length == 0 || item.Value.IsObject ? item : throw PatchBody.Bad(BadOrder), key);
            while (at < order.Count && order[at].Key != item.Key)
            {
                at++;
            }

            if (at++ >= order.Count)
            {
                throw PatchBody.Bad($"The order in patch list:\n{changes.ToNode()!.ToJsonString()}\n doesn't match $setElementOrder "
                    + $"list:\n[{string.Join(' ', order.Select(static o => o.Value.ToNode()))}]\n");
            }
        }
    }

    private static void ApplyRetainKeys(JsonView original, JsonView patch)
    {
        if (patch.Field(RetainKeys) is not { IsIndexed: true } list)
        {
            return;
        }

        HashSet<string> kept = [];
        foreach (JsonView name in list.IsList ? list : throw PatchBody.Bad(BadRetain))
        {
            kept.Add(name.AsText() ?? "");
        }

        list.Remove();
        foreach (JsonView change in patch)
        {
            if (change.Exists && !IsDirective(change) && !kept.Contains(change.Name))
            {
                throw PatchBody.Bad(BadRetain);
            }
        }

        foreach (JsonView field in original)
        {
            if (!kept.Contains(field.Name))
            {
                field.Remove();
            }
        }
    }

    private static void DeleteFromList(JsonView list, JsonView values)
    {
        Dictionary<string, int> gone =
            MergeItem.PlacesIn(MergeItem.All(values.IsList ? values : throw PatchBody.Bad("invalid patch format of primitive list"), ""));
        foreach (MergeItem item in MergeItem.All(list, "").Where(item => gone.ContainsKey(item.Key!)))
        {
            item.Value.Remove();
        }
    }

    /// <summary>Strips directives and nulls from a newly added value.</summary>
    /// <returns>False for an object that carries $patch, which is dropped.</returns>
    private static bool Clean(JsonView value)
    {
        if (value.IsObject && value.Field(Directive).IsIndexed)
        {
            return false;
        }

        foreach (JsonView child in value)
        {
            if ((value.IsObject && (!child.Exists || IsDirective(child))) || !Clean(child))
            {
                child.Remove();
            }
        }

        return true;
    }

    private static bool AreOfObjects(params ReadOnlySpan<JsonView> lists)
    {
        bool objects = false;
        bool others = false;
        foreach (JsonView list in lists)
        {
            foreach (JsonView item in list)
            {
                if (item.IsList)
                {
                    throw PatchBody.Bad("lists of lists are not supported");
                }

                objects |= item.IsObject;
                others |= !item.IsObject;
            }
        }

        return objects && others ? throw PatchBody.Bad("list element types are not identical") : objects;
    }

    private static void RequireKey(MergeItem item, string key)
    {
        if (item.Key is null)
        {
            throw PatchBody.Bad($"map: {GoText.Of(item.Value.ToNode())} does not contain declared merge key: {key}");
        }
    }

    /// <returns>Null if the member's name lacks the directive's prefix.</returns>
    private static string? NameAfter(string prefix, JsonView member) =>
        member.QuotedName[1] == '$' && member.Name.StartsWith(prefix, StringComparison.Ordinal) ? member.Name[prefix.Length..] : null;

    private static bool IsDirective(JsonView member) =>
        NameAfter(RetainKeys, member) == "" || NameAfter(DeletePrefix, member) is not null || NameAfter(OrderPrefix, member) is not null;

    private static StatusException UnknownDirective(JsonNode? directive, JsonView patch) =>
        PatchBody.Bad($"unknown patch type: {GoText.Of(directive)} in map: {GoText.Of(patch.ToNode())}");
}
