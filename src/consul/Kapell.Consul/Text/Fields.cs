using System.Globalization;
using System.Numerics;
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
    private readonly List<string>? _problems;

    /// <param name="isConfiguration">True accepts numbers and switches in quotes, and refuses unread fields even if they are empty.</param>
    /// <param name="problems">Collects the faults in place of exceptions. A faulty field then has its default.</param>
    public Fields(IEnumerable<JsonElement> objects, bool isConfiguration, string path = "", List<string>? problems = null)
    {
        (_path, _isConfiguration, _problems) = (path, isConfiguration, problems);
        foreach (JsonElement one in objects.Where(static o => o.ValueKind != JsonValueKind.Null))
        {
            if (one.ValueKind == JsonValueKind.Object)
            {
                _all.AddRange(one.EnumerateObject().Select(static p => (p.Name, KeyOf(p.Name), p.Value)));
            }
            else
            {
                Refuse($"{(path.Length == 0 ? "the text" : path.TrimEnd('.'))} must be an object");
            }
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
            if (json.Trim(" \t\r\n"u8).IsEmpty)
            {
                throw new FormatException("EOF");
            }

            throw new FormatException(IsCutShort(json) ? "unexpected EOF" : e.Message);
        }
    }

    /// <summary>Returns each value that is no block, with its path such as <c>acl.tokens.agent</c>.</summary>
    public IEnumerable<(string Path, string Text)> Leaves() => _all.SelectMany(f => LeavesOf(_path + f.Name, f.Value));

    public void Refuse(string problem)
    {
        if (_problems is null)
        {
            throw new FormatException(problem);
        }

        _problems.Add(problem);
    }

    public void RefuseIf(bool isWrong, string problem)
    {
        if (isWrong)
        {
            Refuse(problem);
        }
    }

    /// <summary>Converts a setting's value, and refuses the setting if that throws.</summary>
    public T Convert<T>(string name, Func<T> convert, T otherwise)
    {
        try
        {
            return convert();
        }
        catch (Exception e) when (e is FormatException or ConsulException or FlagException)
        {
            Refuse($"{_path}{name}: {e.Message}");
            return otherwise;
        }
    }

    public bool Has(string name) => Values(name).Any();

    /// <summary>True if no field has a value, as in a block that a client sends only because its type has it.</summary>
    public bool IsBlank => _all.TrueForAll(static f => IsEmpty(f.Value));

    public bool IsNumber(string name) => Last(name)?.ValueKind == JsonValueKind.Number;

    public string Text(string name, string otherwise = "") => Last(name) is { } value ? TextOf(name, value) : otherwise;

    public bool Switch(string name, bool otherwise = false)
    {
        if (Last(name) is not { } value)
        {
            return otherwise;
        }

        return bool.TryParse(Scalar(value), out bool isOn) ? isOn : Mistyped(name, value, "bool", otherwise);
    }

    public int Number(string name, int otherwise = 0) => Integer(name, NumberStyles.AllowLeadingSign, "int", otherwise);

    public ulong Unsigned(string name, ulong otherwise = 0) => Integer(name, NumberStyles.None, "uint64", otherwise);

    /// <summary>Reads a duration such as <c>10s</c>, or a number of nanoseconds.</summary>
    public TimeSpan Duration(string name, TimeSpan otherwise = default)
    {
        TimeSpan duration = otherwise;
        if (Last(name) is { ValueKind: JsonValueKind.Number } value && value.TryGetInt64(out long nanoseconds))
        {
            duration = TimeSpan.FromTicks(nanoseconds is > 0 and < 100 ? 1 : nanoseconds / 100); // A positive time stays positive.
        }
        else if (Text(name) is { Length: > 0 } text)
        {
            duration = _isConfiguration ? Convert(name, () => ParseDuration(text), otherwise) : ParseDuration(text);
        }

        if (duration > DurationMax)
        {
            Refuse($"{_path}{name} may be at most {DurationMax.Days} days");
        }

        return duration;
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
    public IEnumerable<JsonProperty> Entries(string name) => Items(name).SelectMany(item =>
        item.ValueKind == JsonValueKind.Object ? item.EnumerateObject() : Mistyped(name, item, "map", Enumerable.Empty<JsonProperty>()));

    /// <summary>Returns all blocks of a name merged into one, which is empty if there is none.</summary>
    public Fields Block(string name) => Child(name, Items(name));

    public Fields[] Blocks(string name) => [.. Items(name).Select(item => Child(name, [item]))];

    /// <summary>Returns the blocks of the form <c>name "label" { ... }</c>.</summary>
    /// <param name="skipsTexts">True leaves out <c>name { field = "text" }</c>, which has no label.</param>
    public (string Label, Fields Block)[] Labelled(string name, bool skipsTexts = false) =>
        [.. Entries(name).Where(e => !(skipsTexts && e.Value.ValueKind == JsonValueKind.String))
            .SelectMany(e => Flat(e.Value).Select(block => (e.Name, Child(name, [block]))))];

    /// <summary>Accepts fields that only describe, such as the indexes in an object that a client read and sends back.</summary>
    public void Skip(params string[] names) => _read.UnionWith(names.Select(KeyOf));

    /// <summary>
    /// Refuses a field that was not read. In a request an empty one passes, because newer clients send all that they know.
    /// </summary>
    public void RefuseUnread()
    {
        foreach ((string path, string name, JsonElement value) in Unread())
        {
            if (_isConfiguration)
            {
                Refuse(Unknown(path));
            }
            else if (!IsEmpty(value))
            {
                Refuse($"json: unknown field {GoQuote.Of(name)}");
            }
        }
    }

    /// <summary>Refuses another namespace, partition or peer in a request whose other unknown fields are ignored.</summary>
    public void RefuseScopes()
    {
        foreach ((_, string name, JsonElement value) in Unread().Where(static f => IsScope(KeyOf(f.Name)) || KeyOf(f.Name) == "peername"))
        {
            RefuseIf(!IsEmpty(value), $"{name} {value.GetRawText()} does not exist: there are no namespaces, partitions or peers");
        }
    }

    /// <summary>Returns the fields that were not read, also in the blocks that were. The scope "default" needs no reading.</summary>
    public IEnumerable<(string Path, string Name, JsonElement Value)> Unread() => _all
        .Where(f => !_read.Contains(f.Key) && !(IsScope(f.Key) && f.Value.ToString() == "default"))
        .Select(f => (_path + f.Name, f.Name, f.Value))
        .Concat(_blocks.SelectMany(static block => block.Unread()));

    /// <summary>Accepts the remaining fields of a block whose reader has failed before it came to them.</summary>
    public void SkipRest()
    {
        _read.UnionWith(_all.Select(static f => f.Key));
        _blocks.Clear();
    }

    public static string Unknown(string path) => $"the setting {path} is unknown or not supported";

    private static bool IsScope(string key) => key is "namespace" or "partition";

    private static IEnumerable<(string Path, string Text)> LeavesOf(string path, JsonElement value) => value.ValueKind switch
    {
        JsonValueKind.Object => value.EnumerateObject().SelectMany(p => LeavesOf($"{path}.{p.Name}", p.Value)),
        JsonValueKind.Array => value.EnumerateArray().SelectMany(item => LeavesOf(path, item)),
        _ => [(path, value.ToString())],
    };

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

    /// <summary>Returns the form in which two spellings of a name are equal.</summary>
    public static string KeyOf(string name) => name.Replace("_", "", StringComparison.Ordinal).ToLowerInvariant();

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
        _blocks.Add(new Fields(objects, _isConfiguration, $"{_path}{name}.", _problems));
        return _blocks[^1];
    }

    private string Scalar(JsonElement value) => _isConfiguration ? value.ToString() : value.GetRawText();

    private T Integer<T>(string name, NumberStyles style, string type, T otherwise) where T : struct, INumberBase<T>
    {
        if (Last(name) is not { } value)
        {
            return otherwise;
        }

        bool isValid = T.TryParse(Scalar(value), style, CultureInfo.InvariantCulture, out T number);
        return isValid ? number : Mistyped(name, value, type, otherwise);
    }

    private string TextOf(string name, JsonElement value) =>
        value.ValueKind == JsonValueKind.String ? value.GetString()! : Mistyped(name, value, "string", "");

    private T Mistyped<T>(string name, JsonElement value, string type, T otherwise)
    {
        string kind = value.ValueKind is JsonValueKind.True or JsonValueKind.False ? "bool" : $"{value.ValueKind}".ToLowerInvariant();
        Refuse(_isConfiguration ? $"the setting {_path}{name} must be of type {type}"
            : $"json: cannot unmarshal {kind} into Go struct field .{_path}{name} of type {type}");
        return otherwise;
    }
}
