using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Machinery.Yaml;

namespace Kapell.Control.Tests.Transcripts;

/// <summary>Reads and writes JSON in YAML's flow style, which needs fewer quotes.</summary>
internal static partial class Flow
{
    private static readonly JsonSerializerOptions Plain = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    /// <summary>Objects that are joined by <c> + </c> are merged as a merge patch is.</summary>
    public static JsonNode? Parse(string yaml) =>
        Plus().Split(yaml).Select(static part => YamlToJson.Convert(Encoding.UTF8.GetBytes(part), out _)).Aggregate(Merge);

    public static JsonNode? TryJson(string text)
    {
        try
        {
            return text.StartsWith('{') ? JsonNode.Parse(text) : null;
        }
        catch (JsonException)
        {
            return null;
        }
    }

    public static string Of(JsonNode? node) => node switch
    {
        null => "null",
        JsonObject o => $"{{{string.Join(", ", o.Select(static p => $"{p.Key}: {Of(p.Value)}"))}}}",
        JsonArray list => $"[{string.Join(", ", list.Select(Of))}]",
        _ => node.GetValueKind() == JsonValueKind.String && Word().IsMatch(node.ToString()) ? node.ToString() : node.ToJsonString(Plain),
    };

    /// <summary>Formats a stored value: its fields, or the name of the key that encrypts it.</summary>
    public static string OfStored(ReadOnlyMemory<byte> value, string fields)
    {
        string text = Encoding.UTF8.GetString(value.Span);
        return TryJson(text) is { } json ? fields.Length > 0 ? Picked(json, fields) : Of(Tidy(json))
            : string.Join(':', text.Split(':').Take(5));
    }

    /// <summary>The field at a path with dots. A number picks an item of a list; a name is looked up in all items.</summary>
    public static JsonNode? Pick(JsonNode? node, string path) => path.Split('.').Aggregate(node, Child);

    public static string Picked(JsonNode? node, string fields) =>
        fields == "*" ? Of(node) : string.Join(' ', Words.All(fields).Select(f => Of(Pick(node, f))));

    /// <summary>Removes the metadata that every stored object has.</summary>
    public static JsonNode? Tidy(JsonNode? node)
    {
        if (node is JsonObject o && o["metadata"] is JsonObject metadata && metadata.ContainsKey("uid"))
        {
            Array.ForEach(["managedFields", "uid", "creationTimestamp", "resourceVersion"], f => metadata.Remove(f));
        }

        foreach (JsonNode? child in node switch { JsonObject map => map.Select(static p => p.Value), JsonArray list => list, _ => [] })
        {
            Tidy(child);
        }

        return node;
    }

    /// <summary>Returns the changes between two documents: <c>path=value</c>, and <c>-path</c> for a removed field.</summary>
    public static IEnumerable<string> Changes(JsonNode? before, JsonNode? after, string path) => (before, after) switch
    {
        (JsonObject a, JsonObject b) => b.Select(static p => p.Key).Union(a.Select(static p => p.Key)).SelectMany(k =>
            b.ContainsKey(k) ? Changes(a[k], b[k], $"{path}.{k}") : ["-" + $"{path}.{k}".TrimStart('.')]),
        (JsonArray a, JsonArray b) when a.Count == b.Count => a.SelectMany((item, i) => Changes(item, b[i], $"{path}.{i}")),
        _ => JsonNode.DeepEquals(before, after) ? [] : [$"{path.TrimStart('.')}={Of(after)}"],
    };

    public static JsonNode? Merge(JsonNode? into, JsonNode? patch)
    {
        if (into is not JsonObject target || patch is not JsonObject fields)
        {
            return patch?.DeepClone();
        }

        foreach ((string name, JsonNode? value) in fields)
        {
            if (value is null)
            {
                target.Remove(name);
            }
            else
            {
                target[name] = Merge(target[name]?.DeepClone(), value);
            }
        }

        return target;
    }

    private static JsonNode? Child(JsonNode? node, string name) => node switch
    {
        JsonArray list => int.TryParse(name, out int i) ? list.ElementAtOrDefault(i)
            : new JsonArray([.. list.Select(item => Child(item, name)?.DeepClone())]),
        JsonObject o => o[name],
        _ => null,
    };

    [GeneratedRegex(@"(?<=\}) \+ (?=\{)")]
    private static partial Regex Plus();

    [GeneratedRegex(@"^(?!(true|false|null|[-\d.]+)$)[\w/*][\w./:*-]*$")]
    private static partial Regex Word();
}
