using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Machinery.Structural;

namespace Kapell.Cel.Values;

/// <summary>
/// Converts between JSON and CEL values. With a schema, formatted strings become timestamps or durations, and object fields are selected by
/// their escaped names.
/// </summary>
public static class JsonValues
{
    private static readonly string[] Reserved =
    [
        "true", "false", "null", "in", "as", "break", "const", "continue", "else", "for", "function", "if", "import", "let", "loop",
        "package", "namespace", "return",
        "var", "void", "while",
    ];

    /// <summary>Wraps a JSON node as a CEL value. Children are converted lazily, on access.</summary>
    public static object? Of(JsonNode? node, StructuralSchema? schema = null) => Of(node, schema, null);

    internal static object? Of(JsonNode? node, StructuralSchema? schema, StrictReading? reading)
    {
        switch (node)
        {
            case null:
                return null;
            case JsonObject map:
                return new JsonMap(map, schema, reading);
            case JsonArray list when schema is { ListType: "set" or "map" }:
                return new KeyedList(new JsonList(list, schema.Items, reading), schema.ListType == "map" ? schema.ListMapKeys : null);
            case JsonArray list:
                return new JsonList(list, schema?.Items, reading);
            default:
                if (schema is not null)
                {
                    reading?.Check(node, schema);
                }

                return Scalar(node, schema);
        }
    }

    /// <summary>Creates a CEL optional that holds the value, or an empty one.</summary>
    public static object Maybe(bool isThere, object? value) => isThere ? new CelOptional(true, value) : CelOptional.None;

    /// <summary>Converts a CEL value to JSON. Timestamps and durations become strings, bytes become base64.</summary>
    /// <exception cref="CelException">The value has no JSON form.</exception>
    public static JsonNode? ToJson(object? value) => ToJson(value, new Budget());

    private static JsonNode? ToJson(object? value, Budget budget)
    {
        // A list can contain another many times over at almost no cost.
        budget.Work((8 * Budget.PerItem) + (2 * CelValues.SizeOf(value)));
        return value switch
        {
            null => null,
            bool b => b,
            long l => l,
            ulong u => u,
            double d when double.IsFinite(d) => d,
            string s => s,
            byte[] b => Convert.ToBase64String(b),
            TimeSpan or DateTimeOffset or CelDuration or CelTimestamp => Conversions.Text(value),
            IReadOnlyList<object?> list => new JsonArray([.. list.Select(item => ToJson(item, budget))]),
            CelMap map => new JsonObject(
                map.Keys.DistinctBy(Conversions.Text).Select(k => KeyValuePair.Create(Conversions.Text(k), ToJson(map.At(k), budget)))),
            _ => throw new CelException($"a value of type {CelTypes.NameOf(value)} has no JSON form"),
        };
    }

    /// <summary>
    /// Escapes a field name for CEL: <c>a-b</c> becomes <c>a__dash__b</c>, and <c>namespace</c> becomes <c>__namespace__</c>.
    /// </summary>
    public static string Escape(string name) => Reserved.Contains(name) ? $"__{name}__"
        : name.Replace("__", "__underscores__", StringComparison.Ordinal).Replace(".", "__dot__", StringComparison.Ordinal)
            .Replace("-", "__dash__", StringComparison.Ordinal).Replace("/", "__slash__", StringComparison.Ordinal);

    internal static bool IsReserved(string name) => Reserved.Contains(name);

    /// <summary>True for a list or map that was read with a schema.</summary>
    internal static bool IsTyped(object? value) => value is KeyedList or JsonList { HasSchema: true } or JsonMap { HasSchema: true };

    /// <returns>Null unless the value is a list or a map of a custom resource that is being validated.</returns>
    internal static StrictReading? ReadingOf(object? value) => value switch
    {
        KeyedList keyed => ReadingOf(keyed.Items),
        JsonList { HasSchema: true } list => list.Reading,
        JsonMap { HasSchema: true } map => map.Reading,
        _ => null,
    };

    internal static string Unescape(string name)
    {
        if (!name.Contains("__", StringComparison.Ordinal))
        {
            return name;
        }

        return name.Length > 4 && name.StartsWith("__", StringComparison.Ordinal) && name.EndsWith("__", StringComparison.Ordinal)
            && Reserved.Contains(name[2..^2]) ? name[2..^2]
            : name.Replace("__dot__", ".", StringComparison.Ordinal).Replace("__dash__", "-", StringComparison.Ordinal)
                .Replace("__slash__", "/", StringComparison.Ordinal).Replace("__underscores__", "__", StringComparison.Ordinal);
    }

    private static object? Scalar(JsonNode node, StructuralSchema? schema)
    {
        switch (node.GetValueKind())
        {
            case JsonValueKind.True:
                return true;
            case JsonValueKind.False:
                return false;
            case JsonValueKind.Number:
                string text = node.ToJsonString();
                return schema?.Type != "number"
                    && long.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out long whole)
                    ? (object)whole : double.Parse(text, CultureInfo.InvariantCulture);
            default:
                return Typed(node.GetValue<string>(), schema?.Json.Text("format") ?? "");
        }
    }

    private static object Typed(string text, string format) => format switch
    {
        "date-time" when CelTimestamp.Parse(text) is { } exact => exact,
        "date-time" when KubeTime.TryParse(text, out DateTimeOffset time) => time,
        "date-time" => throw new CelException($"Invalid date-time formatted string {text}"),
        "date" when DateTimeOffset.TryParseExact(text, "yyyy-MM-dd", CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal,
            out DateTimeOffset day) => day,
        "duration" when CelDuration.ParseField(text) is { } duration => duration,
        "byte" when GoBase64.TryDecode(text, new byte[text.Length], out _) => GoBase64.Decode(text),
        _ => text,
    };

    private sealed class JsonList(JsonArray list, StructuralSchema? items, StrictReading? reading) : IReadOnlyList<object?>
    {
        public StrictReading? Reading => reading;

        public int Count => list.Count;

        public bool HasSchema => items is not null;

        public object? this[int index] => Of(list[index], items, reading);

        public IEnumerator<object?> GetEnumerator() => list.Select(i => Of(i, items, reading)).GetEnumerator();

        System.Collections.IEnumerator System.Collections.IEnumerable.GetEnumerator() => GetEnumerator();
    }

    private sealed class JsonMap(JsonObject map, StructuralSchema? schema, StrictReading? reading) : CelMap
    {
        public StrictReading? Reading => reading;

        public override int Count => map.Count;

        public override IEnumerable<object> Keys => map.Select(p => p.Key);

        // A schema with additionalProperties describes a map; any other JSON object has declared fields.
        public override bool IsObject => schema?.AdditionalProperties is null;

        internal override bool HasSchema => schema is not null;

        public override bool TryGet(object key, out object? value)
        {
            value = null;
            if (key is not string name || !map.TryGetPropertyValue(name, out JsonNode? node))
            {
                return false;
            }

            value = Of(node, schema?.Property(name), reading);
            return true;
        }
    }
}
