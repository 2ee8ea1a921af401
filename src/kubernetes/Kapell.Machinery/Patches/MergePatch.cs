using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Machinery.Patches;

/// <summary>JSON merge patch (RFC 7386). The inputs are never modified, and results share no nodes with them.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class MergePatch
{
    /// <summary>Returns a patched copy of the target. A patch that is not an object replaces the target.</summary>
    /// <param name="target">A parsed document, so that the parser's depth limit also bounds the recursion here.</param>
    public static JsonNode? Apply(JsonNode? target, JsonNode? patch) => patch is not JsonObject ? patch?.DeepClone()
        : PatchBody.ApplyToCopy(target as JsonObject ?? [], new(JsonBytes.Of(patch), ValueSchema.AnyJson), ValueSchema.AnyJson, Merge);

    /// <summary>Parses a UTF-8 merge patch and returns a patched copy of the target.</summary>
    /// <exception cref="StatusException">BadRequest: the patch is not a JSON object.</exception>
    /// <remarks>Like upstream and unlike the RFC, it also drops the null fields of objects inside lists.</remarks>
    public static JsonObject Apply(JsonObject target, ReadOnlyMemory<byte> patch) =>
        PatchBody.ApplyToCopy(target, PatchBody.Object(patch), ValueSchema.AnyJson, Edit);

    /// <summary>
    /// Returns the smallest patch that turns <paramref name="from"/> into <paramref name="to"/>. A merge patch cannot set a field to null.
    /// </summary>
    public static JsonObject Diff(JsonObject from, JsonObject to)
    {
        JsonObject patch = [];
        foreach ((string name, JsonNode? value) in to)
        {
            JsonNode? old = from[name];
            if (old is JsonObject a && value is JsonObject b)
            {
                JsonObject inner = Diff(a, b);
                if (inner.Count > 0)
                {
                    patch[name] = inner;
                }
            }
            else if (!from.ContainsKey(name) || !JsonNode.DeepEquals(old, value))
            {
                patch[name] = value?.DeepClone();
            }
        }

        foreach ((string name, _) in from)
        {
            if (!to.ContainsKey(name))
            {
                patch[name] = null;
            }
        }

        return patch;
    }

    /// <summary>Patches an object in place, as upstream does. The patch is used up.</summary>
    internal static void Edit(JsonView target, JsonView patch)
    {
        DropNullFields(patch, isInList: false);
        Merge(target, patch);
    }

    private static void DropNullFields(JsonView value, bool isInList)
    {
        foreach (JsonView child in value)
        {
            if (isInList && value.IsObject && !child.Exists)
            {
                child.Remove();
            }

            DropNullFields(child, isInList || value.IsList);
        }
    }

    private static void Merge(JsonView target, JsonView patch)
    {
        foreach (JsonView change in patch)
        {
            if (!change.Exists)
            {
                target.FieldLike(change).Remove();
            }
            else if (change.IsObject)
            {
                Merge(target.FieldOrNull(change.Name).EnsureObject(), change);
            }
            else
            {
                target.FieldOrNull(change.Name).SetJson(change.Bytes);
            }
        }
    }
}
