using System.Text.Json;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Scheduler.Configuration;

/// <summary>A strict reader for one object of the configuration file: <see cref="End"/> rejects every field that was not read.</summary>
internal sealed class SettingsNode
{
    private readonly JsonElement _value;
    private readonly string _path;
    private readonly HashSet<string> _asked = new(StringComparer.Ordinal);

    public SettingsNode(JsonElement value, string path)
    {
        if (value.ValueKind != JsonValueKind.Object)
        {
            throw new SettingsException(path, "an object with fields is expected here", "write it as \"field: value\" lines");
        }

        (_value, _path) = (value, path);
    }

    public string At(string field) => _path.Length == 0 ? field : $"{_path}.{field}";

    public bool Has(string field)
    {
        _asked.Add(field);
        return _value.Has(field);
    }

    public string Text(string field, string absent = "") =>
        !Has(field) ? absent : _value.Get(field) is { ValueKind: JsonValueKind.String } text ? text.GetString()!
            : throw Wrong(field, "is not a string", "put it in quotes");

    /// <summary>Reads a string that must be one of the given choices.</summary>
    public string Choice(string field, string absent, params ReadOnlySpan<string> choices)
    {
        string text = Text(field, absent);
        return choices.Contains(text) ? text
            : throw Wrong(field, $"\"{text}\" is not known", "use one of: " + string.Join(", ", choices.ToArray()));
    }

    public bool Bool(string field, bool absent) =>
        !Has(field) ? absent : _value.Get(field).ValueKind is JsonValueKind.True or JsonValueKind.False ? _value.Bool(field)
            : throw Wrong(field, "is neither true nor false", "write true or false");

    public int Int(string field, int absent, int min, int max)
    {
        if (!Has(field))
        {
            return absent;
        }

        JsonElement value = _value.Get(field);
        return value.ValueKind == JsonValueKind.Number && value.TryGetInt32(out int number) && number >= min && number <= max ? number
            : throw Wrong(field, $"{value.GetRawText()} is not an integer from {min} to {max}", $"write a number from {min} to {max}");
    }

    public double Number(string field, double absent) =>
        !Has(field) ? absent : _value.Get(field) is { ValueKind: JsonValueKind.Number } number ? number.GetDouble()
            : throw Wrong(field, "is not a number", "write a number");

    /// <summary>Reads a Go duration, such as <c>15s</c>.</summary>
    public TimeSpan Duration(string field, TimeSpan absent, bool allowsNone = false)
    {
        if (!Has(field))
        {
            return absent;
        }

        try
        {
            TimeSpan duration = GoDuration.Parse(Text(field));
            return duration > TimeSpan.Zero || (allowsNone && duration == TimeSpan.Zero) ? duration
                : throw Wrong(field, "must be more than 0", "write a time such as 15s");
        }
        catch (FormatException e)
        {
            throw Wrong(field, e.Message, "write a time such as 15s or 1m30s");
        }
    }

    /// <summary>Reads a nested object; null if the field is absent.</summary>
    public SettingsNode? Object(string field) => Has(field) ? new SettingsNode(_value.Get(field), At(field)) : null;

    public IReadOnlyList<SettingsNode> Objects(string field) =>
        [.. Items(field).Select((item, i) => new SettingsNode(item, $"{At(field)}[{i}]"))];

    public IReadOnlyList<string> Texts(string field) =>
        [.. Items(field).Select(
            (item, i) => item.ValueKind == JsonValueKind.String ? item.GetString()!
                : throw new SettingsException($"{At(field)}[{i}]", "is not a string", "put it in quotes"))];

    /// <summary>Returns a field's raw JSON, for parts that have the same format as in API objects.</summary>
    public JsonElement Raw(string field) => Has(field) ? _value.Get(field) : default;

    /// <summary>Creates the exception for an invalid or unsupported value of a field.</summary>
    public SettingsException Wrong(string field, string problem, string next) => new(At(field), problem, next);

    /// <summary>Rejects unknown fields. Call it after all known fields have been read.</summary>
    public void End()
    {
        foreach (JsonProperty field in _value.EnumerateObject().Where(f => !_asked.Contains(f.Name)))
        {
            throw Wrong(field.Name, "there is no such field", "fields here: " + string.Join(", ", _asked.Order(StringComparer.Ordinal)));
        }
    }

    private IEnumerable<JsonElement> Items(string field) =>
        !Has(field) ? [] : _value.Get(field).ValueKind == JsonValueKind.Array ? _value.Items(field)
            : throw Wrong(field, "is not a list", "begin each item with \"- \"");
}
