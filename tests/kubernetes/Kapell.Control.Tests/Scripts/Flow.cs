using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Google.Protobuf;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;

namespace Kapell.Control.Tests.Scripts;

/// <summary>Reads and writes the documents of scripts: one-line YAML, and merge patches between two documents.</summary>
internal static partial class Flow
{
    private static readonly JsonSerializerOptions Relaxed = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    public static JsonObject Read(string yaml) =>
        yaml.Length == 0 ? [] : YamlToJson.Convert(Encoding.UTF8.GetBytes(yaml), out _)!.AsObject();

    public static JsonObject Of(IMessage message) => JsonNode.Parse(JsonFormatter.Default.Format(message))!.AsObject();

    public static string Write(JsonNode? node) => node switch
    {
        null => "null",
        JsonObject o => $"{{{string.Join(", ", o.Select(static p => $"{p.Key}: {Write(p.Value)}"))}}}",
        JsonArray list => $"[{string.Join(", ", list.Select(Write))}]",
        _ => node.AsText() is { } text && Plain().IsMatch(text) ? text : node.ToJsonString(Relaxed),
    };

    /// <summary>Applies a merge patch (RFC 7386) in place.</summary>
    public static JsonObject Merge(JsonObject into, JsonObject patch)
    {
        foreach ((string name, JsonNode? value) in patch)
        {
            if (value is null)
            {
                into.Remove(name);
            }
            else
            {
                into[name] = value is JsonObject inner ? Merge(into[name]?.DeepClone() as JsonObject ?? [], inner) : value.DeepClone();
            }
        }

        return into;
    }

    /// <summary>The merge patch from one document to another, with sorted fields.</summary>
    public static JsonObject Difference(JsonObject old, JsonObject now)
    {
        JsonObject patch = [];
        foreach (string name in old.Concat(now).Select(static p => p.Key).Distinct().Order(StringComparer.Ordinal))
        {
            if (!JsonNode.DeepEquals(old[name], now[name]))
            {
                patch[name] = now[name] is JsonObject inner ? Difference(old[name] as JsonObject ?? [], inner) : now[name]?.DeepClone();
            }
        }

        return patch;
    }

    /// <summary>Turns lists whose items have a distinct type, name or key into maps, so that a difference names the item.</summary>
    public static JsonNode? Keyed(JsonNode? node)
    {
        if (node is JsonObject o)
        {
            return new JsonObject(o.Where(static p => p.Value is not null).Select(static p => KeyValuePair.Create(p.Key, Keyed(p.Value))));
        }

        if (node is not JsonArray list)
        {
            return node?.DeepClone();
        }

        string? key = Array.Find(["type", "name", "key"],
            k => list.Count > 0 && list.Select(i => i.Text(k)).Where(static t => t.Length > 0).Distinct().Count() == list.Count);
        return key is null ? new JsonArray([.. list.Select(Keyed)])
            : new JsonObject(list.Select(i => KeyValuePair.Create(i.Text(key),
                (JsonNode?)Merge(Keyed(i)!.AsObject(), new() { [key] = null }))));
    }

    /// <summary>Returns a copy in which a function has replaced all property names and strings.</summary>
    public static JsonNode? Replace(JsonNode? node, Func<string, string> text) => node switch
    {
        JsonObject o => new JsonObject(o.Select(p => KeyValuePair.Create(text(p.Key), Replace(p.Value, text)))),
        JsonArray list => new JsonArray([.. list.Select(i => Replace(i, text))]),
        _ => node.AsText() is { } value ? JsonValue.Create(text(value)) : node?.DeepClone(),
    };

    /// <summary>Returns true if a text matches a pattern in which <c>*</c> matches any text.</summary>
    public static bool Fits(string pattern, string text) =>
        System.IO.Enumeration.FileSystemName.MatchesSimpleExpression(pattern, text, ignoreCase: false);

    /// <summary>Splits a line into its first word and the rest.</summary>
    public static (string Word, string Tail) Split(string line) => line.Split(' ', 2) is [var word, var tail] ? (word, tail) : (line, "");

    [GeneratedRegex(@"^[^\s,{}\[\]""]+\z")]
    private static partial Regex Plain();
}
