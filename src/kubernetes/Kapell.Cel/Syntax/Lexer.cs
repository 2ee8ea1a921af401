using System.Globalization;
using System.Text;

namespace Kapell.Cel.Syntax;

/// <summary>Splits an expression into tokens, following the syntax in cel-spec.</summary>
internal sealed class Lexer(string text, Diagnostics diagnostics)
{
    private static readonly string[] Symbols = ["&&", "||", "==", "!=", "<=", ">=", "{", "}", "[", "]", "(", ")", ".", ",", "?",
        ":", "+", "-", "*", "/", "%", "!", "<", ">"];
    private int _at;

    public List<Token> All()
    {
        List<Token> tokens = [];
        while (true)
        {
            SkipBlank();
            if (_at >= text.Length)
            {
                tokens.Add(new Token(TokenKind.End, _at, "<EOF>"));
                return tokens;
            }

            tokens.Add(Next());
        }
    }

    private CelException Fault(int at, string why) => diagnostics.Fault(at, why);

    private void NonstandardIf(bool condition, int at)
    {
        if (condition)
        {
            diagnostics.Nonstandard(at, $"Syntax error: token recognition error at: '{text[at]}'");
        }
    }

    private void SkipBlank()
    {
        while (_at < text.Length)
        {
            if (char.IsWhiteSpace(text[_at]))
            {
                NonstandardIf(text[_at] is not (' ' or '\t' or '\n' or '\f' or '\r'), _at);
                _at++;
            }
            else if (text[_at] == '/' && _at + 1 < text.Length && text[_at + 1] == '/')
            {
                int end = text.IndexOf('\n', _at);
                _at = end < 0 ? text.Length : end;
            }
            else
            {
                return;
            }
        }
    }

    private Token Next()
    {
        int start = _at;
        char c = text[_at];
        if (StringStart() is var (raw, bytes, quoteAt))
        {
            NonstandardIf(bytes && c is 'r' or 'R', start);
            _at = quoteAt;
            string value = Quoted(start, raw, bytes);
            return new Token(TokenKind.Value, start, text[start.._at], bytes ? Encoding.Latin1.GetBytes(value) : value);
        }

        if (char.IsAsciiLetter(c) || c == '_')
        {
            while (_at < text.Length && (char.IsAsciiLetterOrDigit(text[_at]) || text[_at] == '_'))
            {
                _at++;
            }

            string word = text[start.._at];
            return word switch
            {
                "true" => new Token(TokenKind.Value, start, word, true),
                "false" => new Token(TokenKind.Value, start, word, false),
                "null" => new Token(TokenKind.Value, start, word, null),
                _ => new Token(TokenKind.Name, start, word),
            };
        }

        if (c == '`')
        {
            NonstandardIf(true, start);
            int end = text.IndexOf('`', _at + 1);
            _at = end < 0 ? throw Fault(start, "Syntax error: unterminated quoted name") : end + 1;
            return new Token(TokenKind.Name, start, text[(start + 1)..end]);
        }

        if (char.IsAsciiDigit(c) || (c == '.' && _at + 1 < text.Length && char.IsAsciiDigit(text[_at + 1])))
        {
            return Number(start);
        }

        foreach (string symbol in Symbols)
        {
            if (string.CompareOrdinal(text, _at, symbol, 0, symbol.Length) == 0)
            {
                _at += symbol.Length;
                return new Token(TokenKind.Symbol, start, symbol);
            }
        }

        throw Fault(start, $"Syntax error: token recognition error at: '{c}'");
    }

    private Token Number(int start)
    {
        if (text[_at] == '0' && _at + 1 < text.Length && text[_at + 1] is 'x' or 'X')
        {
            NonstandardIf(text[_at + 1] == 'X', _at + 1);
            _at += 2;
            while (_at < text.Length && char.IsAsciiHexDigit(text[_at]))
            {
                _at++;
            }

            return Whole(start, text[(start + 2).._at], NumberStyles.AllowHexSpecifier);
        }

        bool real = false;
        while (_at < text.Length
            && (char.IsAsciiDigit(text[_at]) || text[_at] is '.' or 'e' or 'E' || (text[_at] is '+' or '-' && text[_at - 1] is 'e' or 'E')))
        {
            // "1.size()" is a call on a number, not a fraction.
            if (text[_at] == '.' && !(_at + 1 < text.Length && char.IsAsciiDigit(text[_at + 1])))
            {
                break;
            }

            real |= !char.IsAsciiDigit(text[_at++]);
        }

        string digits = text[start.._at];
        return !real ? Whole(start, digits, NumberStyles.None)
            : double.TryParse(digits, NumberStyles.Float, CultureInfo.InvariantCulture, out double number)
            ? new Token(TokenKind.Value, start, digits, number)
            : throw Fault(start, "invalid double literal");
    }

    private Token Whole(int start, string digits, NumberStyles style)
    {
        if (_at < text.Length && text[_at] is 'u' or 'U')
        {
            _at++;
            return ulong.TryParse(digits, style, CultureInfo.InvariantCulture, out ulong unsigned)
                ? new Token(TokenKind.Value, start, digits, unsigned)
                : throw Fault(start, "invalid uint literal");
        }

        // Allow long.MaxValue + 1, because long.MinValue is written as that number after a minus sign.
        return ulong.TryParse(digits, style, CultureInfo.InvariantCulture, out ulong number) && number <= (ulong)long.MaxValue + 1
            ? new Token(TokenKind.Value, start, digits, number > long.MaxValue ? long.MinValue : (long)number)
            : throw Fault(start, "invalid int literal");
    }

    // A string literal may have the prefixes r (raw) and b (bytes), in any order and case.
    private (bool Raw, bool Bytes, int QuoteAt)? StringStart()
    {
        bool raw = false;
        bool bytes = false;
        for (int i = _at; i < text.Length && i <= _at + 2; i++)
        {
            switch (text[i])
            {
                case '"' or '\'':
                    return (raw, bytes, i);
                case 'r' or 'R' when !raw:
                    raw = true;
                    break;
                case 'b' or 'B' when !bytes:
                    bytes = true;
                    break;
                default:
                    return null;
            }
        }

        return null;
    }

    private string Quoted(int start, bool raw, bool bytes)
    {
        char quote = text[_at];
        string triple = new(quote, 3);
        string end = string.CompareOrdinal(text, _at, triple, 0, 3) == 0 ? triple : quote.ToString();
        _at += end.Length;
        StringBuilder value = new();
        while (true)
        {
            if (_at >= text.Length || (end.Length == 1 && text[_at] is '\n' or '\r'))
            {
                throw Fault(start, "Syntax error: unterminated string");
            }

            if (string.CompareOrdinal(text, _at, end, 0, end.Length) == 0)
            {
                _at += end.Length;
                return value.ToString();
            }

            if (text[_at] == '\\' && !raw)
            {
                _at++;
                Escape(value, bytes);
            }
            else if (text[_at] == '\r')
            {
                value.Append('\n');
                _at += text.AsSpan(_at).StartsWith("\r\n") ? 2 : 1;
            }
            else if (bytes)
            {
                int count = char.IsSurrogatePair(text, _at) ? 2 : 1;
                value.Append(Encoding.Latin1.GetString(Encoding.UTF8.GetBytes(text.Substring(_at, count))));
                _at += count;
            }
            else
            {
                value.Append(text[_at++]);
            }
        }
    }

    private void Escape(StringBuilder value, bool bytes)
    {
        int start = _at;
        char c = _at < text.Length ? text[_at++] : throw Fault(start, "Syntax error: unterminated string");
        (int digits, int numberBase) = c switch { 'x' or 'X' => (2, 16), 'u' => (4, 16), 'U' => (8, 16), >= '0' and <= '3' => (2, 8),
            _ => (0, 0) };
        NonstandardIf(bytes && digits > 2, start);
        if (digits == 0)
        {
            value.Append(c switch
            {
                'n' => '\n', 't' => '\t', 'r' => '\r', 'a' => '\a', 'b' => '\b', 'f' => '\f', 'v' => '\v',
                '\\' or '"' or '\'' or '`' or '?' => c,
                _ => throw Fault(start, $"Syntax error: unknown escape \\{c}"),
            });
            return;
        }

        int from = numberBase == 8 ? _at - 1 : _at;
        _at += digits;
        try
        {
            int code = _at <= text.Length ? Convert.ToInt32(text[from.._at], numberBase)
                : throw Fault(start, "Syntax error: unterminated escape");
            value.Append(bytes ? ((char)(byte)code).ToString() : char.ConvertFromUtf32(code));
        }
        catch (Exception e) when (e is FormatException or ArgumentException or OverflowException)
        {
            throw Fault(start, "Syntax error: a broken escape");
        }
    }
}
