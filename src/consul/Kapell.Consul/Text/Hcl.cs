using System.Buffers;
using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;

namespace Kapell.Consul.Text;

/// <summary>
/// Converts HCL 1, the language of Consul's configuration and ACL rules, to JSON with repeated names: <c>key "a" { x = 1 }</c> becomes
/// <c>"key": {"a": {"x": 1}}</c>. Text that is JSON already passes unchanged.
/// </summary>
internal sealed partial class Hcl
{
    private const int DepthMax = 24;
    private readonly string _text;
    private readonly Utf8JsonWriter _json;
    private readonly char _assignment;
    private int _at;

    private Hcl(string text, Utf8JsonWriter json, char assignment) => (_text, _json, _assignment) = (text, json, assignment);

    /// <param name="isLenient">True takes JSON with missing or extra commas, and text after it, as Consul does in ACL rules.</param>
    /// <exception cref="FormatException">The text is neither HCL nor JSON.</exception>
    public static JsonElement Parse(string text, bool isLenient = false)
    {
        text = text.TrimStart('\uFEFF');
        bool isJson = text.AsSpan().TrimStart().StartsWith('{');
        try
        {
            return isJson ? Fields.Parse(Encoding.UTF8.GetBytes(text)) : Translate(text, isJson);
        }
        catch (FormatException) when (isJson && isLenient)
        {
            return Translate(text.TrimStart()[1..], isJson);
        }
    }

    private static JsonElement Translate(string text, bool isJson)
    {
        ArrayBufferWriter<byte> bytes = new();
        using (Utf8JsonWriter json = new(bytes))
        {
            new Hcl(text.ReplaceLineEndings("\n"), json, isJson ? ':' : '=').Body(isWhole: !isJson);
        }

        return Fields.Parse(bytes.WrittenSpan);
    }

    // Go has these escapes beside JSON's.
    private static string JsonEscape(Match escape)
    {
        int code = escape.Value switch
        {
            @"\a" => '\a',
            @"\v" => '\v',
            [_, 'x' or 'U', _, ..] => Convert.ToInt32(escape.Value[2..], 16),
            [_, _, _, _] => Convert.ToInt32(escape.Value[1..], 8),
            _ => -1,
        };
        return Rune.IsValid(code) ? JsonEncodedText.Encode(char.ConvertFromUtf32(code)).Value : escape.Value;
    }

    private void Body(bool isWhole)
    {
        Open(isList: false);
        while (isWhole ? Peek() is not null : !Take('}'))
        {
            _json.WritePropertyName(Name());
            int labels = 0;
            for (bool isAssigned = Take(_assignment); !isAssigned && Peek() != '{'; labels++)
            {
                Open(isList: false);
                _json.WritePropertyName(Name());
            }

            Value();
            for (; labels > 0; labels--)
            {
                _json.WriteEndObject();
            }

            Take(',');
        }

        _json.WriteEndObject();
    }

    private void Value()
    {
        if (Take('{'))
        {
            Body(isWhole: false);
        }
        else if (Take('['))
        {
            for (Open(isList: true); !Take(']');)
            {
                Value();
                _ = Take(',') || Peek() == ']' ? 0 : throw Fault("a comma or ]");
            }

            _json.WriteEndArray();
        }
        else if (Match(Literal()) is { } literal)
        {
            _json.WriteRawValue(literal.Value);
        }
        else
        {
            _json.WriteStringValue(Heredoc() ?? Quoted() ?? throw Fault("a value; text needs double quotes"));
        }
    }

    private void Open(bool isList)
    {
        if (_json.CurrentDepth >= DepthMax)
        {
            throw Fault($"at most {DepthMax} levels of nesting");
        }

        (isList ? (Action)_json.WriteStartArray : _json.WriteStartObject)();
    }

    private string Name() => Quoted() ?? Match(Word())?.Value ?? throw Fault("a name, = or {");

    private string? Quoted()
    {
        if (Match(QuotedText()) is not { } quoted)
        {
            return null;
        }

        try
        {
            string json = Escape().Replace(quoted.Value, JsonEscape).Replace("\t", "\\t", StringComparison.Ordinal);
            return Fields.Parse(Encoding.UTF8.GetBytes(json)).GetString();
        }
        catch (FormatException)
        {
            throw Fault("a string with valid escapes");
        }
    }

    private string? Heredoc()
    {
        if (Match(HeredocStart()) is not { } start)
        {
            return null;
        }

        List<string> lines = [];
        while (_at < _text.Length)
        {
            int end = _text.IndexOf('\n', _at) is >= 0 and var found ? found : _text.Length;
            (string line, _at) = (_text[_at..end], Math.Min(end + 1, _text.Length));
            if (line.Trim() == start.Groups["mark"].Value)
            {
                string indent = start.Value[2] == '-' ? line[..^line.TrimStart().Length] : "";
                return string.Concat(lines.Select(l => (l.StartsWith(indent, StringComparison.Ordinal) ? l[indent.Length..] : l) + "\n"));
            }

            lines.Add(line);
        }

        throw Fault(start.Groups["mark"].Value);
    }

    private char? Peek()
    {
        _at += Blank().Match(_text, _at).Length;
        return _at < _text.Length ? _text[_at] : null;
    }

    private bool Take(char wanted)
    {
        bool isThere = Peek() == wanted;
        _at += isThere ? 1 : 0;
        return isThere;
    }

    private Match? Match(Regex token)
    {
        Match? match = Peek() is not null && token.Match(_text, _at) is { Success: true } found ? found : null;
        _at += match?.Length ?? 0;
        return match;
    }

    private FormatException Fault(string expected) => new($"line {_text.AsSpan(0, _at).Count('\n') + 1}: expected {expected}");

    [GeneratedRegex(@"\G(?>\s+|(?:#|//)[^\n]*|/\*[\s\S]*?\*/)*")]
    private static partial Regex Blank();

    [GeneratedRegex(@"\G[\p{L}_][\w.-]*")]
    private static partial Regex Word();

    [GeneratedRegex(@"\G(?:true|false|-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?)(?![\w.])")]
    private static partial Regex Literal();

    [GeneratedRegex(@"\G""(?>[^""\\\n]+|\\.)*""")]
    private static partial Regex QuotedText();

    [GeneratedRegex(@"\\(?:x[0-7][0-9a-fA-F]|U[0-9a-fA-F]{8}|[01][0-7]{2}|.)")]
    private static partial Regex Escape();

    [GeneratedRegex(@"\G<<-?(?<mark>\w+)\n")]
    private static partial Regex HeredocStart();
}
