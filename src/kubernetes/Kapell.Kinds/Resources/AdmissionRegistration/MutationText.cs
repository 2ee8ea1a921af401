using System.Text;
using Kapell.Cel;

namespace Kapell.Kinds.Resources.AdmissionRegistration;

/// <summary>
/// Rewrites the typed object literals in a mutation's CEL expression as map literals: <c>Object{spec: Object.spec{replicas: 1}}</c> becomes
/// <c>{"spec": {"replicas": 1}}</c>. A type name that does not match its field path is refused.
/// </summary>
internal sealed class MutationText
{
    private const string Root = "Object";
    private const string Operation = "JSONPatch";
    private readonly string _text;
    private readonly StringBuilder _made = new();
    private readonly Stack<Bracket> _open = new();
    private int _at;

    private MutationText(string text) => _text = text;

    /// <exception cref="CelException">A type name does not match its field path.</exception>
    public static string ToMaps(string text) =>
        text.Contains(Root, StringComparison.Ordinal) || text.Contains(Operation, StringComparison.Ordinal) ? new MutationText(text).Write()
            : text;

    private string Write()
    {
        while (_at < _text.Length)
        {
            char c = _text[_at];
            if (c is '"' or '\'')
            {
                Copy(EndOfString(_at, isRaw: false));
            }
            else if (c == '/' && _at + 1 < _text.Length && _text[_at + 1] == '/')
            {
                int end = _text.IndexOf('\n', _at);
                Copy(end < 0 ? _text.Length : end);
            }
            else if (c == '`' || char.IsAsciiLetter(c) || c == '_')
            {
                Word();
            }
            else if (char.IsAsciiDigit(c))
            {
                Copy(EndOfWord(_at));
            }
            else
            {
                Symbol(c);
            }
        }

        return _made.ToString();
    }

    private void Symbol(char c)
    {
        if (c is '{' or '[' or '(')
        {
            _open.Push(new Bracket("", _open.TryPeek(out Bracket? outer) ? outer.Place : ""));
        }
        else if (c is '}' or ']' or ')')
        {
            _open.TryPop(out _);
        }
        else if (c == ',' && _open.TryPeek(out Bracket? inner) && inner.Type.Length > 0)
        {
            inner.WantsName = true;
        }

        Copy(_at + 1);
    }

    private void Word()
    {
        bool isQuoted = _text[_at] == '`';
        int end = isQuoted ? _text.IndexOf('`', _at + 1) + 1 : EndOfWord(_at);
        if (end == 0)
        {
            Copy(_text.Length);
            return;
        }

        string word = _text[_at..end];
        if (_open.TryPeek(out Bracket? open) && open.WantsName)
        {
            string name = isQuoted ? word[1..^1] : Unescaped(word);
            _made.Append('"').Append(name).Append('"');
            (open.WantsName, open.Place) = (false, open.Type == Operation ? "" : $"{open.Type}.{name}");
            _at = end;
        }
        else if (end < _text.Length && _text[end] is '"' or '\'' && word.ToLowerInvariant() is "r" or "b" or "rb" or "br")
        {
            Copy(EndOfString(end, word.Contains('r', StringComparison.OrdinalIgnoreCase)));
        }
        else if (word is Root or Operation && !IsMember() && TypeEnd(end) is { } brace)
        {
            string type = string.Concat(_text[_at..brace].Where(static c => !char.IsWhiteSpace(c)));
            if (open is { Place.Length: > 0 } && type != open.Place)
            {
                throw new CelException($"type mismatch: unexpected type name \"{type}\", expected \"{open.Place}\", which matches field "
                    + $"name path from root Object type");
            }

            _made.Append('{');
            _open.Push(new Bracket(type, "") { WantsName = true });
            _at = brace + 1;
        }
        else
        {
            Copy(end);
        }
    }

    /// <summary>Returns the index of the brace after a dotted type name; null if no brace follows.</summary>
    private int? TypeEnd(int at)
    {
        while (at < _text.Length && (char.IsAsciiLetterOrDigit(_text[at]) || _text[at] is '.' or '_' || char.IsWhiteSpace(_text[at])))
        {
            at++;
        }

        return at < _text.Length && _text[at] == '{' ? at : null;
    }

    private bool IsMember() => _text.AsSpan(0, _at).TrimEnd().EndsWith(".", StringComparison.Ordinal);

    private int EndOfWord(int at)
    {
        while (at < _text.Length && (char.IsAsciiLetterOrDigit(_text[at]) || _text[at] == '_'))
        {
            at++;
        }

        return at;
    }

    /// <param name="quote">The index of the opening quote.</param>
    /// <param name="isRaw">True for a raw string, in which a backslash does not escape.</param>
    private int EndOfString(int quote, bool isRaw)
    {
        string mark = new(_text[quote], string.CompareOrdinal(_text, quote, new string(_text[quote], 3), 0, 3) == 0 ? 3 : 1);
        for (int at = quote + mark.Length; at < _text.Length; at++)
        {
            if (_text[at] == '\\' && !isRaw)
            {
                at++;
            }
            else if (string.CompareOrdinal(_text, at, mark, 0, mark.Length) == 0)
            {
                return at + mark.Length;
            }
        }

        return _text.Length;
    }

    /// <summary>
    /// Undoes CEL's escaping of field names, such as <c>__namespace__</c> for a reserved word and <c>__dot__</c> for '.'.
    /// </summary>
    private static string Unescaped(string word) =>
        word.Length > 4 && word.StartsWith("__", StringComparison.Ordinal) && word.EndsWith("__", StringComparison.Ordinal) ? word[2..^2]
        : word.Replace("__dot__", ".", StringComparison.Ordinal).Replace("__dash__", "-", StringComparison.Ordinal).Replace("__slash__",
            "/", StringComparison.Ordinal);

    private void Copy(int end)
    {
        _made.Append(_text, _at, end - _at);
        _at = end;
    }

    /// <summary>An open brace, bracket or parenthesis. Only the brace of an object literal has a type.</summary>
    private sealed class Bracket(string type, string place)
    {
        public string Type => type;

        /// <summary>The type name required of an object literal at this position; empty if any is allowed.</summary>
        public string Place { get; set; } = place;

        /// <summary>True if the next identifier is a field name.</summary>
        public bool WantsName { get; set; }
    }
}
