using System.Globalization;
using System.Text.Json.Nodes;

namespace Kapell.Machinery;

/// <summary>
/// Lenient accessors for mutable JSON nodes, like <see cref="JsonElementReading"/>: an absent value or one of the wrong type reads as
/// empty. Numbers read the same whether parsed or set from code, which System.Text.Json distinguishes.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class JsonNodeReading
{
    /// <summary>Returns an object property, or null.</summary>
    public static JsonObject? Object(this JsonNode? node, string name) => (node as JsonObject)?[name] as JsonObject;

    /// <summary>Returns an array property, or null.</summary>
    public static JsonArray? Array(this JsonNode? node, string name) => (node as JsonObject)?[name] as JsonArray;

    /// <summary>Returns a string property, or the empty string.</summary>
    public static string Text(this JsonNode? node, string name) => (node as JsonObject)?[name].AsText() ?? "";

    /// <summary>Returns an integer property, or <paramref name="absent"/>.</summary>
    public static long Long(this JsonNode? node, string name, long absent = 0) => (node as JsonObject)?[name].AsLong() ?? absent;

    /// <summary>Returns a boolean property, or <paramref name="absent"/>.</summary>
    public static bool Bool(this JsonNode? node, string name, bool absent = false) => (node as JsonObject)?[name].AsBool() ?? absent;

    /// <summary>Returns an integer property, or null.</summary>
    public static long? LongOrNull(this JsonNode? node, string name) => (node as JsonObject)?[name].AsLong();

    /// <summary>Returns a boolean property, or null.</summary>
    public static bool? BoolOrNull(this JsonNode? node, string name) => (node as JsonObject)?[name].AsBool();

    /// <summary>Returns the nested object at a path of property names, or null.</summary>
    public static JsonObject? Object(this JsonNode? node, params ReadOnlySpan<string> path)
    {
        foreach (string name in path)
        {
            node = node.Object(name);
        }

        return node as JsonObject;
    }

    /// <summary>True if the property exists and is not null.</summary>
    public static bool Has(this JsonNode? node, string name) => (node as JsonObject)?[name] is not null;

    /// <summary>True if the property is a non-empty array.</summary>
    public static bool HasItems(this JsonNode? node, string name) => node.Array(name) is { Count: > 0 };

    /// <summary>Returns the objects in an array property, skipping other items; none if the array is absent.</summary>
    public static IEnumerable<JsonObject> Items(this JsonNode? node, string name) =>
        node.Array(name) is { Count: > 0 } items ? items.OfType<JsonObject>() : [];

    /// <summary>Returns the strings in an array property; other items read as the empty string.</summary>
    public static IEnumerable<string> Texts(this JsonNode? node, string name) =>
        node.Array(name) is { Count: > 0 } items ? items.Select(static item => item.AsText() ?? "") : [];

    /// <summary>Returns an object property as a string dictionary, such as labels; other values read as the empty string.</summary>
    public static Dictionary<string, string> TextMap(this JsonNode? node, string name)
    {
        Dictionary<string, string> map = new(StringComparer.Ordinal);
        foreach ((string key, JsonNode? value) in node.Object(name) ?? [])
        {
            map[key] = value.AsText() ?? "";
        }

        return map;
    }

    /// <summary>Returns an object property, first setting it to a new empty object if it is absent or not an object.</summary>
    public static JsonObject ObjectOrNew(this JsonObject node, string name)
    {
        if (node[name] is JsonObject found)
        {
            return found;
        }

        JsonObject made = [];
        node[name] = made;
        return made;
    }

    /// <summary>Returns the node's string value; null if it is not a string.</summary>
    public static string? AsText(this JsonNode? node) => node is JsonValue v && v.TryGetValue(out string? s) ? s : null;

    /// <summary>Returns the node's boolean value; null if it is not a boolean.</summary>
    public static bool? AsBool(this JsonNode? node) => node is JsonValue v && v.TryGetValue(out bool b) ? b : null;

    /// <summary>Returns the node's integer value; null if it is not a 64-bit integer.</summary>
    public static long? AsLong(this JsonNode? node)
    {
        if (node is not JsonValue value)
        {
            return null;
        }

        return value.TryGetValue(out long n) ? n
            : value.TryGetValue(out int i) ? i
            : value.GetValueKind() == System.Text.Json.JsonValueKind.Number
                && long.TryParse(value.ToJsonString(), NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out n) ? n
            : null;
    }

    /// <summary>
    /// Compares two values semantically, ignoring the order of fields. Absent, null and an empty list are equal; an empty object differs
    /// from them, because upstream it is a non-nil pointer (<c>emptyDir: {}</c>).
    /// </summary>
    /// <remarks>Kubernetes: k8s.io/apimachinery/pkg/api/equality Semantic</remarks>
    public static bool SameAs(this JsonNode? a, JsonNode? b)
    {
        if (IsNothing(a) || IsNothing(b))
        {
            return IsNothing(a) && IsNothing(b);
        }

        return (a, b) switch
        {
            (JsonObject x, JsonObject y) => SameFields(x, y),
            (JsonArray x, JsonArray y) => x.Count == y.Count && x.Zip(y).All(p => p.First.SameAs(p.Second)),
            _ => a.AsLong() is { } n ? n == b.AsLong() : JsonNode.DeepEquals(a, b),
        };
    }

    private static bool SameFields(JsonObject a, JsonObject b)
    {
        foreach ((string name, JsonNode? value) in a)
        {
            if (!value.SameAs(b[name]))
            {
                return false;
            }
        }

        foreach ((string name, JsonNode? value) in b)
        {
            if (!a.ContainsKey(name) && !IsNothing(value))
            {
                return false;
            }
        }

        return true;
    }

    private static bool IsNothing(JsonNode? node) => node is null or JsonArray { Count: 0 };
}
