using System.Globalization;
using System.Text;

namespace Kapell.Machinery.Patterns;

/// <summary>A position in an RE2 pattern, which reads the parts that match one character: literals, escapes and classes.</summary>
internal sealed class PatternReader(string pattern)
{
    public const string TooLarge = "expression too large";
    private const string BadRange = "invalid character class range";
    private const int ShownMax = 200;

    // Bounds the work for all classes together. \pL has 700 ranges, and 7,000 under (?i).
    private int _rangesLeft = 300_000;

    public int At { get; set; }

    public ReadOnlySpan<char> Rest => pattern.AsSpan(At);

    /// <summary>The flag <c>(?i)</c>.</summary>
    public bool IgnoresCase { get; set; }

    /// <summary>Builds an error in Go's form, which quotes the pattern from <paramref name="start"/> up to the position.</summary>
    public ArgumentException Fault(string why, int start = 0) =>
        new($"{why}: `{string.Concat(pattern[start..At].EnumerateRunes().Take(ShownMax))}`");

    public bool Take(string text)
    {
        bool isNext = Rest.StartsWith(text, StringComparison.Ordinal);
        At += isNext ? text.Length : 0;
        return isNext;
    }

    /// <summary>Returns the text before the next <paramref name="end"/>, and moves past that. Null if there is none.</summary>
    public string? TakeUntil(string end)
    {
        int length = Rest.IndexOf(end, StringComparison.Ordinal);
        if (length < 0)
        {
            return null;
        }

        string text = pattern.Substring(At, length);
        At += length + end.Length;
        return text;
    }

    public int TakeRune()
    {
        Rune.DecodeFromUtf16(Rest, out Rune rune, out int length);
        At += length;
        return rune.Value;
    }

    public RuneSet Literal(int rune) => Flagged(RuneSet.Of([(rune, rune)]), isNegated: false);

    public RuneSet TakeClass() => Take("[") ? Bracketed() : EscapedClass() ?? Literal(Character());

    private RuneSet Bracketed()
    {
        int start = At - 1;
        bool isNegated = Take("^");
        List<(int, int)> ranges = [];
        do // the first member may be "]"
        {
            if (Rest.IsEmpty)
            {
                throw Fault("missing closing ]", start);
            }

            ranges.AddRange((PosixClass() ?? EscapedClass() ?? Range()).Ranges);
        }
        while (!Take("]"));
        return isNegated ? RuneSet.Of(ranges).Complement() : RuneSet.Of(ranges);
    }

    private RuneSet Range()
    {
        int start = At;
        int first = Character();
        int last = Rest is ['-', not ']', ..] && Take("-") ? Character() : first;
        if (last < first)
        {
            throw Fault(BadRange, start);
        }

        return Flagged(RuneSet.Of([(first, last)]), isNegated: false);
    }

    private RuneSet? PosixClass()
    {
        int start = At;
        if (!Take("[:") || TakeUntil(":]") is not { } name)
        {
            At = start;
            return null;
        }

        bool isNegated = name.StartsWith('^');
        return Flagged(NamedClasses.Posix(isNegated ? name[1..] : name) ?? throw Fault(BadRange, start), isNegated);
    }

    private RuneSet? EscapedClass()
    {
        int start = At;
        if (Rest is not ['\\', char letter, ..])
        {
            return null;
        }

        if (NamedClasses.Perl(letter) is { } perl)
        {
            At += 2;
            return Flagged(perl, char.IsAsciiLetterUpper(letter));
        }

        if (!Take(@"\p") && !Take(@"\P"))
        {
            return null;
        }

        string name = Take("{") ? TakeUntil("}") ?? "" : char.ConvertFromUtf32(TakeRune());
        bool hasCaret = name.StartsWith('^');
        RuneSet named = NamedClasses.Unicode(hasCaret ? name[1..] : name)
            ?? throw new ArgumentException($"{Fault(BadRange, start).Message}; if that is a script, write the range of its code points");
        return Flagged(named, hasCaret != (letter == 'P'));
    }

    // Folding comes before negation, so that (?i)\W does not match "k" by way of the Kelvin sign.
    private RuneSet Flagged(RuneSet set, bool isNegated)
    {
        (int, int)[] ranges = [.. set.Ranges, .. IgnoresCase ? CaseFolding.CasesOf(set) : []];
        _rangesLeft -= ranges.Length;
        if (_rangesLeft < 0)
        {
            throw Fault(TooLarge);
        }

        return isNegated ? RuneSet.Of(ranges).Complement() : RuneSet.Of(ranges);
    }

    private int Character()
    {
        int start = At;
        if (!Take(@"\"))
        {
            return TakeRune();
        }

        if (Rest.IsEmpty)
        {
            throw Fault("trailing backslash at end of expression", At);
        }

        int letter = TakeRune();
        int? escaped = letter switch
        {
            'a' => '\a',
            'f' => '\f',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\v',
            'x' => Hexadecimal(),
            '0' => Octal(0),
            >= '1' and <= '7' when Rest is [>= '0' and <= '7', ..] => Octal(letter - '0'), // a single digit would be a backreference
            < 0x80 when !char.IsAsciiLetterOrDigit((char)letter) => letter,
            _ => null,
        };
        return escaped ?? throw Fault("invalid escape sequence", start);
    }

    private int Octal(int value)
    {
        for (int digits = 1; digits < 3 && Rest is [>= '0' and <= '7', ..]; digits++)
        {
            value = (value * 8) + TakeRune() - '0';
        }

        return value;
    }

    private int? Hexadecimal()
    {
        string digits = Take("{") ? TakeUntil("}") ?? "" : char.ConvertFromUtf32(TakeRune()) + char.ConvertFromUtf32(TakeRune());
        bool isNumber = uint.TryParse(digits, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out uint value);
        return isNumber && digits.All(char.IsAsciiHexDigit) && value <= RuneSet.RuneMax ? (int)value : null;
    }
}
