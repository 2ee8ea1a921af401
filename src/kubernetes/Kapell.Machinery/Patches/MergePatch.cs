using System.Text.Json.Nodes;

namespace Kapell.Machinery.Patches;

/// <summary>JSON merge patch (RFC 7386). The inputs are never modified, and results share no nodes with them.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class MergePatch
{
    /// <summary>Returns a patched copy of the target. A patch that is not an object replaces the target.</summary>
    /// <param name="target">A parsed document, so that the parser's depth limit also bounds the recursion here.</param>
    public static JsonNode? Apply(JsonNode? target, JsonNode? patch)
    {
        if (patch is not JsonObject changes)
        {
            return patch?.DeepClone();
        }

        JsonObject result = target is JsonObject ? (JsonObject)target.DeepClone() : [];
        Merge(result, changes);
        return result;
    }

    /// <summary>Parses a UTF-8 merge patch and returns a patched copy of the target.</summary>
    /// <exception cref="StatusException">BadRequest: the patch is not a JSON object.</exception>
    /// <remarks>Like upstream and unlike the RFC, it also drops the null fields of objects inside lists.</remarks>
    public static JsonObject Apply(JsonObject target, ReadOnlyMemory<byte> patch)
    {
        JsonNode changes = PatchBody.Object(patch);
        if (patch.Span.IndexOf("null"u8) >= 0)
        {
            DropNullFields(changes, isInList: false);
        }

        return (JsonObject)Apply(target, changes)!;
    }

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

    private static void DropNullFields(JsonNode? node, bool isInList)
    {
        if (node is JsonArray list)
        {
            foreach (JsonNode? item in list)
            {
                DropNullFields(item, isInList: true);
            }
        }
        else if (node is JsonObject fields)
        {
            foreach ((string name, JsonNode? value) in fields.ToArray())
            {
                if (value is null && isInList)
                {
                    fields.Remove(name);
                }

                DropNullFields(value, isInList);
            }
        }
    }

    private static void Merge(JsonObject target, JsonObject patch)
    {
        foreach ((string name, JsonNode? value) in patch)
        {
            if (value is null)
            {
                target.Remove(name);
            }
            else if (value is JsonObject changes)
            {
                if (target[name] is not JsonObject inner)
                {
                    target[name] = inner = [];
                }

                Merge(inner, changes);
            }
            else
            {
                target[name] = value.DeepClone();
            }
        }
    }
}
