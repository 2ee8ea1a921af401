using System.Globalization;
using System.Text.Json;
using Kapell.Base;

namespace Kapell.Consul.Text;

/// <summary>
/// Reads the fields of a request's body, or of the agent's configuration. Names match without regard to case and underscores, as in Consul.
/// A name may be repeated: the last scalar wins, and lists and blocks add up. Every fault is a <see cref="FormatException"/>.
/// </summary>
internal sealed class Fields
{
    private static readonly TimeSpan DurationMax = TimeSpan.FromDays(40); // .NET's timers take no more than 49 days
    private readonly List<(string Name, string Key, JsonElement Value)> _all = [];
    private readonly HashSet<string> _read = [];
    private readonly List<Fields> _blocks = [];
    private readonly string _path;
    private readonly bool _isConfiguration;

    /// <param name="isConfiguration">True accepts numbers and switches in quotes, and refuses unread fields even if they are empty.</param>
    public Fields(IEnumerable<JsonElement> objects, bool isConfiguration, string path = "")
    {
        (_path, _isConfiguration) = (path, isConfiguration);
        foreach (JsonElement one in objects.Where(static o => o.ValueKind != JsonValueKind.Null))
        {
            _all.AddRange(one.ValueKind == JsonValueKind.Object
                ? one.EnumerateObject().Select(static p => (p.Name, KeyOf(p.Name), p.Value))
                : throw new FormatException($"{(path.Length == 0 ? "the text" : path.TrimEnd('.'))} must be an object"));
        }
    }

    public static Fields OfBody(byte[] body) => new([Parse(body)], isConfiguration: false);

    /// <summary>Parses JSON in which every string is valid Unicode.</summary>
    public static JsonElement Parse(ReadOnlySpan<byte> json)
    {
        try
        {
            for (Utf8JsonReader reader = new(json); reader.Read();)
            {
                _ = reader.TokenType is JsonTokenType.String or JsonTokenType.PropertyName ? reader.GetString() : null;
            }

            return JsonElement.Parse(json);
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException)
        {
            throw new FormatException(json.Trim(" \t\r\n"u8).IsEmpty ? "EOF"
                : IsCutShort(json) ? "unexpected EOF" : e.Message);
        }
    }

    /// <summary>Returns the text of each field but the named ones.</summary>
    public (string Name, string Text)[] Except(params string[] names) =>
        [.. _all.Where(f => !names.Contains(f.Key)).Select(static f => (f.Name, f.Value.GetRawText()))];

    public bool Has(string name) => Values(name).Any();

    /// <summary>True if no field has a value, as in a block that a client sends only because its type has it.</summary>
    public bool IsBlank => _all.TrueForAll(static f => IsEmpty(f.Value));

    public bool IsNumber(string name) => Last(name)?.ValueKind == JsonValueKind.Number;

    public string Text(string name, string otherwise = "") => Last(name) is { } value ? TextOf(name, value) : otherwise;

    public bool Switch(string name, bool otherwise = false) => Last(name) is not { } value ? otherwise
        : bool.TryParse(Scalar(value), out bool isOn) ? isOn : throw Mistyped(name, value, "bool");

    public int Number(string name, int otherwise = 0) => Last(name) is not { } value ? otherwise
        : int.TryParse(Scalar(value), NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out int number) ? number
        : throw Mistyped(name, value, "int");

    public ulong Unsigned(string name) => Last(name) is not { } value ? 0
        : ulong.TryParse(Scalar(value), NumberStyles.None, CultureInfo.InvariantCulture, out ulong number) ? number
        : throw Mistyped(name, value, "uint64");

    /// <summary>Reads a duration such as <c>10s</c>, or a number of nanoseconds.</summary>
    public TimeSpan Duration(string name, TimeSpan otherwise = default)
    {
        TimeSpan duration = Last(name) is not { } value ? otherwise
            : value.ValueKind == JsonValueKind.Number && value.TryGetInt64(out long nanoseconds) ? TimeSpan.FromTicks(nanoseconds / 100)
            : TextOf(name, value) is { Length: > 0 } text ? ParseDuration(text) : otherwise;
        return duration <= DurationMax ? duration : throw new FormatException($"{_path}{name} may be at most {DurationMax.Days} days");
    }

    public static TimeSpan ParseDuration(string text)
    {
        try
        {
            return GoDuration.Parse(text);
        }
        catch (FormatException)
        {
            throw new FormatException($"time: invalid duration {text}");
        }
    }

    public string[] Texts(string name) => [.. Items(name).Select(item => TextOf(name, item))];

    /// <returns>Null if the map is empty. The keys are sorted, so that equal maps are stored alike.</returns>
    public Dictionary<string, string>? Map(string name) => Entries(name).GroupBy(static e => e.Name, static e => e.Value)
        .OrderBy(static g => g.Key, StringComparer.Ordinal)
        .ToDictionary(static g => g.Key, g => TextOf(name, g.Last())) is { Count: > 0 } map ? map : null;

    /// <summary>Returns the members of a map as they are written.</summary>
    public IEnumerable<JsonProperty> Entries(string name) => Items(name).SelectMany(
        item => item.ValueKind == JsonValueKind.Object ? item.EnumerateObject() : throw Mistyped(name, item, "map"));

    /// <summary>Returns all blocks of a name merged into one, which is empty if there is none.</summary>
    public Fields Block(string name) => Child(name, Items(name));

    public Fields[] Blocks(string name) => [.. Items(name).Select(item => Child(name, [item]))];

    /// <summary>Returns the blocks of the form <c>name "label" { ... }</c>.</summary>
    public (string Label, Fields Block)[] Labelled(string name) =>
        [.. Entries(name).SelectMany(e => Flat(e.Value).Select(block => (e.Name, Child(name, [block]))))];

    /// <summary>Accepts fields that only describe, such as the indexes in an object that a client read and sends back.</summary>
    public void Skip(params string[] names) => _read.UnionWith(names.Select(KeyOf));

    /// <summary>
    /// Refuses a field that was not read. In a request an empty one passes, because newer clients send all that they know.
    /// </summary>
    public void RefuseUnread()
    {
        foreach ((string name, string key, JsonElement value) in _all)
        {
            if (!_read.Contains(key) && (_isConfiguration || !IsEmpty(value)))
            {
                throw new FormatException(
                    _isConfiguration ? $"the setting {_path}{name} is unknown or not supported"
                        : $"json: unknown field {GoQuote.Of(name)}");
            }
        }

        _blocks.ForEach(static block => block.RefuseUnread());
    }

    // True if the text is the beginning of valid JSON.
    private static bool IsCutShort(ReadOnlySpan<byte> json)
    {
        try
        {
            Utf8JsonReader reader = new(json, isFinalBlock: false, default);
            while (reader.Read())
            {
                _ = reader.TokenType is JsonTokenType.String or JsonTokenType.PropertyName ? reader.GetString() : null;
            }

            return true;
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException)
        {
            return false;
        }
    }

    private static string KeyOf(string name) => name.Replace("_", "", StringComparison.Ordinal).ToLowerInvariant();

    public static IEnumerable<JsonElement> Flat(JsonElement value) =>
        value.ValueKind == JsonValueKind.Array ? value.EnumerateArray() : [value];

    public static bool IsEmpty(JsonElement value) => value.ValueKind switch
    {
        JsonValueKind.Object => value.EnumerateObject().All(static p => IsEmpty(p.Value)),
        JsonValueKind.Array => value.GetArrayLength() == 0,
        _ => value.GetRawText() is "null" or "false" or "0" or "\"\"" or "\"0s\"",
    };

    private IEnumerable<JsonElement> Values(string name)
    {
        string key = KeyOf(name);
        _read.Add(key);
        return _all.Where(f => f.Key == key && f.Value.ValueKind != JsonValueKind.Null).Select(static f => f.Value);
    }

    private JsonElement? Last(string name) => Values(name).Select(static v => (JsonElement?)v).LastOrDefault();

    private IEnumerable<JsonElement> Items(string name) => Values(name).SelectMany(Flat);

    private Fields Child(string name, IEnumerable<JsonElement> objects)
    {
        _blocks.Add(new Fields(objects, _isConfiguration, $"{_path}{name}."));
        return _blocks[^1];
    }

    private string Scalar(JsonElement value) => _isConfiguration ? value.ToString() : value.GetRawText();

    private string TextOf(string name, JsonElement value) =>
        value.ValueKind == JsonValueKind.String ? value.GetString()! : throw Mistyped(name, value, "string");

    private FormatException Mistyped(string name, JsonElement value, string type)
    {
        string kind = value.ValueKind is JsonValueKind.True or JsonValueKind.False ? "bool" : $"{value.ValueKind}".ToLowerInvariant();
        return new(_isConfiguration ? $"the setting {_path}{name} must be of type {type}"
            : $"json: cannot unmarshal {kind} into Go struct field .{_path}{name} of type {type}");
    }
}
