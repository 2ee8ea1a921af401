using System.Text.Json;
using System.Text.Json.Nodes;

namespace Kapell.Controllers.Shared;

/// <summary>JSON editing helpers that the controllers share.</summary>
internal static class Documents
{
    /// <summary>Returns a child object, creating it if it is missing.</summary>
    public static JsonObject Child(this JsonObject json, string name)
    {
        if (json[name] is JsonObject child)
        {
            return child;
        }

        child = new JsonObject();
        json[name] = child;
        return child;
    }

    /// <summary>Sets a field, or removes it if the value is zero, like Go's omitempty.</summary>
    public static void SetOrRemove(this JsonObject json, string name, long value)
    {
        if (value == 0)
        {
            json.Remove(name);
        }
        else
        {
            json[name] = value;
        }
    }

    public static void SetOrRemove(this JsonObject json, string name, string value)
    {
        if (value.Length == 0)
        {
            json.Remove(name);
        }
        else
        {
            json[name] = value;
        }
    }

    public static JsonNode? Node(this JsonElement e) =>
        e.ValueKind is JsonValueKind.Undefined or JsonValueKind.Null ? null : JsonNode.Parse(e.GetRawText());

    public static JsonObject Object(this JsonElement e) => e.Node() as JsonObject ?? new JsonObject();

    public static JsonObject Map(IEnumerable<KeyValuePair<string, string>> map)
    {
        JsonObject json = new();
        foreach ((string key, string value) in map)
        {
            json[key] = value;
        }

        return json;
    }

    /// <summary>Returns a copy without nulls and with sorted keys, for comparing and hashing.</summary>
    public static JsonNode? Canonical(JsonNode? node) => node switch
    {
        JsonObject o => new JsonObject(o.Where(p => p.Value is not null).OrderBy(p => p.Key, StringComparer.Ordinal)
            .Select(p => KeyValuePair.Create(p.Key, Canonical(p.Value)))),
        JsonArray a => new JsonArray([.. a.Select(Canonical)]),
        _ => node?.DeepClone(),
    };
}
