using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Differential.Api;

/// <summary>Builds the smallest body that leads from one document to another.</summary>
internal static class Patches
{
    /// <param name="verb">A merge patch, a strategic merge patch or an apply, which differ in the lists that they merge by key.</param>
    public static JsonNode? Between(JsonNode? from, JsonNode? to, Schema schema, Verb verb)
    {
        if (from is JsonObject before && to is JsonObject { Count: > 0 } after)
        {
            JsonObject patch = [];
            foreach (string name in before.Concat(after).Select(static field => field.Key).Distinct())
            {
                if (!JsonNode.DeepEquals(before[name], after[name]))
                {
                    patch[name] = Between(before[name], after[name], schema.Child(name), verb);
                }
            }

            return patch;
        }

        IReadOnlyList<string> keys = verb switch
        {
            Verb.Strategic when schema["x-kubernetes-patch-merge-key"].AsText() is { } key => [key],
            Verb.ApplyPart => schema.Texts("x-kubernetes-list-map-keys"),
            _ => [],
        };
        return keys.Count > 0 && from is JsonArray old && to is JsonArray now ? Items(old, now, keys, schema.Items, verb) : to?.DeepClone();
    }

    private static JsonArray Items(JsonArray from, JsonArray to, IReadOnlyList<string> keys, Schema schema, Verb verb)
    {
        JsonObject? Namesake(JsonNode? item, JsonArray list) => list.OfType<JsonObject>()
            .FirstOrDefault(other => keys.All(key => JsonNode.DeepEquals(other[key], (item as JsonObject)?[key])));

        JsonArray patch = [];
        foreach (JsonNode? item in to)
        {
            JsonNode? part = Between(Namesake(item, from), item, schema, verb);
            foreach (string key in keys.Where(item.Has))
            {
                part![key] = item![key]!.DeepClone();
            }

            patch.Add(part);
        }

        foreach (JsonNode? gone in from.Where(item => verb == Verb.Strategic && Namesake(item, to) is null))
        {
            patch.Add(new JsonObject { [keys[0]] = gone![keys[0]]?.DeepClone(), ["$patch"] = "delete" });
        }

        return patch;
    }
}
