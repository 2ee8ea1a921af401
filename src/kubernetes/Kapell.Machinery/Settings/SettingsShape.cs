using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery.Yaml;

namespace Kapell.Machinery.Settings;

/// <summary>The fields of a kind of settings file and their types. Null is valid for every field and means absent, as in Go.</summary>
/// <remarks>
/// A shape is written in YAML. A mapping lists an object's fields, and its key <c>'*'</c> stands for all other keys. A list of one item
/// gives the type of a list's items. The scalar types are <c>string</c>, <c>bool</c>, <c>int</c>, <c>number</c>, <c>duration</c> (Go's
/// syntax), <c>scalar</c>, <c>any</c>, and a choice of strings such as <c>None|Metadata</c>.
/// </remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class SettingsShape
{
    private const string OtherKeys = "*";
    private readonly JsonNode _root;

    private SettingsShape(JsonNode root) => _root = root;

    /// <summary>Creates a shape from its YAML, such as <c>{rules: [{level: None|Metadata, users: [string]}]}</c>.</summary>
    public static SettingsShape Of(string yaml) => new(Parse(yaml));

    /// <summary>Creates a shape from dotted paths, such as <c>clientConnection.qps</c>, each with the YAML of its type.</summary>
    public static SettingsShape OfPaths(IEnumerable<(string Path, string Type)> fields)
    {
        JsonObject root = [];
        foreach ((string path, string type) in fields)
        {
            string[] steps = path.Split('.');
            steps[..^1].Aggregate(root, static (node, step) => node.ObjectOrNew(step))[steps[^1]] = Parse(type);
        }

        return new SettingsShape(root);
    }

    /// <summary>Lists values of a wrong type and unknown fields. A string is never quoted in a message: it may be a secret.</summary>
    internal IEnumerable<(string Path, string Problem, bool IsUnknown)> Faults(string path, JsonNode value) => Faults(path, value, _root);

    internal static string KindOf(JsonNode value) => value.GetValueKind() switch
    {
        JsonValueKind.Object => "an object",
        JsonValueKind.Array => "a list",
        JsonValueKind.String => "a string",
        JsonValueKind.Number => "a number",
        _ => "a boolean",
    };

    private static JsonNode Parse(string yaml) =>
        YamlToJson.Convert(Encoding.UTF8.GetBytes(yaml), out _) ?? throw new ArgumentException("a shape must not be empty", nameof(yaml));

    private static IEnumerable<(string, string, bool)> Faults(string path, JsonNode? value, JsonNode shape) => (shape, value) switch
    {
        (_, null) => [],
        (JsonObject fields, JsonObject given) => given.SelectMany(f => FieldFaults(path, f.Key, f.Value, fields)),
        (JsonObject, _) => [(path, $"must be an object, not {KindOf(value)}", false)],
        (JsonArray list, JsonArray given) => given.SelectMany((item, i) => item is null && list[0] is JsonObject
            ? [($"{path}[{i}]", "must be an object, and is empty", false)]
            : Faults($"{path}[{i}]", item, list[0]!)),
        (JsonArray, _) => [(path, $"must be a list, not {KindOf(value)}", false)],
        _ => ScalarFault(value, shape.GetValue<string>()) is { } problem ? [(path, problem, false)] : [],
    };

    private static IEnumerable<(string, string, bool)> FieldFaults(string parent, string name, JsonNode? value, JsonObject fields)
    {
        string path = parent.Length == 0 ? name : parent + "." + name;
        if ((fields[name] ?? fields[OtherKeys]) is { } shape)
        {
            return Faults(path, value, shape);
        }

        const int ListedMax = 12;
        string[] known = [.. fields.Select(static f => f.Key)];
        string hint = Closest.To(name, known) is { } near ? $"; did you mean {near}?"
            : known.Length is > 0 and <= ListedMax ? $"; there are {string.Join(", ", known)}" : "";
        return [(path, "unknown field" + hint, true)];
    }

    private static string? ScalarFault(JsonNode value, string type)
    {
        string found = KindOf(value);
        bool isNumber = value.GetValueKind() == JsonValueKind.Number;
        return (type, value.AsText()) switch
        {
            ("any", _) => null,
            ("scalar", _) => value is JsonValue ? null : $"must be a string, not {found}",
            ("bool", _) => value.AsBool() is not null ? null : $"must be true or false, not {found}",
            ("number", _) => isNumber ? null : $"must be a number, not {found}",
            ("int", _) => value.AsLong() is not null ? null : isNumber ? "must be a 64-bit integer" : $"must be an integer, not {found}",
            ("duration", null) => $"must be a duration such as 30s, not {found}",
            ("duration", { } text) => DurationFault(text),
            (_, null) => $"must be a string, not {found}" + (value is JsonValue ? "; put it in quotes" : ""),
            ("string", _) => null,
            (_, { } text) => type.Split('|').Contains(text) ? null
                : $"\"{text}\" is not one of {string.Join(", ", type.Split('|', StringSplitOptions.RemoveEmptyEntries))}",
        };
    }

    private static string? DurationFault(string text)
    {
        try
        {
            GoDuration.Parse(text);
            return null;
        }
        catch (FormatException e)
        {
            return e.Message;
        }
    }
}
