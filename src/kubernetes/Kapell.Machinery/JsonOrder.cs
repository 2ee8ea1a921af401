using System.Text.Json.Nodes;

namespace Kapell.Machinery;

/// <summary>The order in which Go writes the keys of a map.</summary>
internal static class JsonOrder
{
    /// <summary>Returns a copy in which the fields of every object are sorted by name.</summary>
    public static JsonNode? Sorted(JsonNode? value) => value switch
    {
        JsonObject fields => new JsonObject(
            fields.OrderBy(static f => f.Key, StringComparer.Ordinal).Select(static f => KeyValuePair.Create(f.Key, Sorted(f.Value)))),
        JsonArray items => new JsonArray([.. items.Select(Sorted)]),
        _ => value?.DeepClone(),
    };
}
