using System.Text.Json;
using System.Text.Json.Nodes;

namespace Kapell.Consul.Text;

/// <summary>Reads the fields that Consul's API treats as absent when they are empty.</summary>
internal static class OptionalFields
{
    public static T[]? NullIfEmpty<T>(this IEnumerable<T> items) => items.ToArray() is { Length: > 0 } some ? some : null;

    public static string? OptionalText(this Fields fields, string name) => fields.Text(name) is { Length: > 0 } text ? text : null;

    /// <summary>Reads a duration that may be years long, and so must not be given to a timer.</summary>
    public static TimeSpan? OptionalDuration(this Fields fields, string name)
    {
        if (fields.IsNumber(name))
        {
            return fields.Duration(name);
        }

        return fields.OptionalText(name) is { } text ? fields.Convert<TimeSpan?>(name, () => Fields.ParseDuration(text), null) : null;
    }

    /// <summary>Returns a block with any members, as they are written.</summary>
    public static JsonElement? Opaque(this Fields fields, string name)
    {
        JsonObject merged = [];
        foreach (JsonProperty member in fields.Entries(name))
        {
            merged[member.Name] = Merged(member.Value);
        }

        return merged.Count == 0 ? null : Fields.Parse(Json.Bytes(merged));
    }

    /// <summary>Refuses a namespace or partition other than the default.</summary>
    public static void DemandDefaultScope(this Fields fields, params string[] names)
    {
        foreach (string name in names)
        {
            ConsulException.ThrowIf(fields.Text(name) is not ("" or "default"), $"{name} is a Consul Enterprise feature", 400);
        }
    }

    // JSON text may repeat a name, which a JsonObject cannot hold: the last value wins.
    private static JsonNode? Merged(JsonElement value) => value.ValueKind switch
    {
        JsonValueKind.Object => Json.Object(
            value.EnumerateObject().GroupBy(static member => member.Name).Select(static same => (same.Key, Merged(same.Last().Value)))),
        JsonValueKind.Array => Json.Array(value.EnumerateArray().Select(Merged)),
        _ => JsonValue.Create(value),
    };
}
