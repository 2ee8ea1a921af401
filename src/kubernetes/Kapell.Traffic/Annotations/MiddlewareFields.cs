using System.Globalization;
using System.Text.Json;

namespace Kapell.Traffic.Annotations;

/// <summary>Reads a Middleware's fields by type. Its definition may have no schema, so a wrong type is a FormatException here.</summary>
internal sealed class MiddlewareFields
{
    private readonly Dictionary<string, JsonElement> _unread = [];

    public MiddlewareFields(JsonElement settings)
    {
        AnnotationValue.Require(settings.ValueKind == JsonValueKind.Object, "its settings must be an object");
        foreach (JsonProperty field in settings.EnumerateObject().Where(static f => f.Value.ValueKind != JsonValueKind.Null))
        {
            _unread[field.Name] = field.Value;
        }
    }

    /// <summary>The fields that nothing has read, except those whose value switches them off.</summary>
    public IEnumerable<string> Unread =>
        _unread.Where(static f => f.Value.GetRawText() is not ("false" or "0" or "\"\"" or "[]" or "{}")).Select(static f => f.Key);

    public void Skip(params string[] names) => Array.ForEach(names, name => _unread.Remove(name));

    /// <returns>Null for a missing or empty field.</returns>
    public string? Text(string name) =>
        Take(name, "a string", JsonValueKind.String, JsonValueKind.Number)?.ToString() is { Length: > 0 } text ? text : null;

    public string Required(string name) => Text(name) ?? throw new FormatException($"{name} is missing");

    public bool Switch(string name) => Take(name, "true or false", JsonValueKind.True, JsonValueKind.False)?.GetBoolean() == true;

    public long Number(string name)
    {
        bool isNumber = long.TryParse(Text(name) ?? "0", NumberStyles.None, CultureInfo.InvariantCulture, out long number);
        AnnotationValue.Require(isNumber, $"{name} must be a number");
        return number;
    }

    public JsonElement[] Items(string name) => Take(name, "a list", JsonValueKind.Array)?.EnumerateArray().ToArray() ?? [];

    public string[] List(string name) => Array.ConvertAll(Items(name), static item => item.ToString());

    public JsonProperty[] Map(string name) => Take(name, "an object", JsonValueKind.Object)?.EnumerateObject().ToArray() ?? [];

    private JsonElement? Take(string name, string expected, params JsonValueKind[] kinds)
    {
        if (!_unread.Remove(name, out JsonElement value))
        {
            return null;
        }

        AnnotationValue.Require(kinds.Contains(value.ValueKind), $"{name} must be {expected}");
        return value;
    }
}
