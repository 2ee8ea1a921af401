using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;

namespace Kapell.Machinery.Patterns;

/// <summary>Parses the groups, alternatives, repetitions and anchors of RE2's syntax, and writes them in .NET's.</summary>
/// <remarks>Go: regexp/syntax, with the flags of regexp.Compile</remarks>
internal sealed partial class PatternParser
{
    private const int LengthMax = 64 << 10;
    private const int DepthMax = 200;
    private const int ClassesMax = 500; // different ones, literals included
    private const int CopiesMax = 1000; // Go's limit for the product of nested counts
    private const char FirstClass = '\u0100';
    private static readonly RuneSet ExceptNewline = RuneSet.Of([('\n', '\n')]).Complement();

    private readonly PatternReader _reader;
    private readonly StringBuilder _outline = new(); // .NET's syntax, with FirstClass + n for the class number n
    private readonly Dictionary<RuneSet, int> _classes = [];
    private readonly List<string> _groups = ["0"];
    private bool _isMultiline;
    private bool _dotMatchesNewline;
    private bool _isUngreedy;

    private PatternParser(string pattern) => _reader = new PatternReader(pattern);

    /// <exception cref="ArgumentException">The pattern is invalid, or exceeds a limit.</exception>
    public static Regex Compile(string pattern)
    {
        if (pattern.Length > LengthMax)
        {
            throw new ArgumentException($"{PatternReader.TooLarge}: it has more than {LengthMax} characters");
        }

        PatternParser parser = new(pattern);
        parser.Alternatives(depth: 0);
        if (parser._reader.Take(")"))
        {
            throw parser._reader.Fault("unexpected )");
        }

        RuneSet[] classes = [.. parser._classes.OrderBy(static one => one.Value).Select(static one => one.Key)];
        string outline = parser._outline.ToString();
        Alphabet alphabet = new(classes, hasLines: outline.AsSpan().ContainsAny('^', '$'));
        string[] written = Array.ConvertAll(classes, alphabet.Write);
        string translated = string.Concat(outline.Select(c => c < FirstClass ? c.ToString() : written[c - FirstClass]));
        try
        {
            return new RuneRegex(pattern, new Regex(translated, RegexOptions.NonBacktracking), alphabet, [.. parser._groups]);
        }
        catch (NotSupportedException e)
        {
            throw new ArgumentException($"{PatternReader.TooLarge}: use smaller counts, and check the length separately", e);
        }
    }

    [GeneratedRegex(@"\A(?:[*+?]|\{(?:0|[1-9][0-9]*)(?:,(?:0|[1-9][0-9]*)?)?\})")]
    private static partial Regex Repetition();

    /// <summary>Parses up to the end of the current group, and returns the most copies that its counts make of one character.</summary>
    private int Alternatives(int depth)
    {
        CheckDepth(depth);
        int copies = 1;
        Operand? last = null;
        while (_reader.Rest is [not ')', ..])
        {
            int start = _reader.At;
            if (TakeRepetition() is { } repetition)
            {
                last = Repeat(last ?? throw _reader.Fault("missing argument to repetition operator", start), repetition, start);
                CheckDepth(depth + last.Repetitions);
                continue;
            }

            copies = Math.Max(copies, last?.Copies ?? 1);
            if (_reader.Take("|"))
            {
                _outline.Append('|');
                last = null;
            }
            else
            {
                last = NextOperand(depth) ?? last;
            }
        }

        return Math.Max(copies, last?.Copies ?? 1);
    }

    private void CheckDepth(int depth)
    {
        if (depth > DepthMax)
        {
            throw _reader.Fault("expression nests too deeply");
        }
    }

    // A brace that begins no count is a literal.
    private string? TakeRepetition()
    {
        Regex.ValueMatchEnumerator matches = Repetition().EnumerateMatches(_reader.Rest);
        string? text = matches.MoveNext() ? _reader.Rest[..matches.Current.Length].ToString() : null;
        _reader.At += text?.Length ?? 0;
        return text;
    }

    private Operand Repeat(Operand operand, string repetition, int start)
    {
        bool isLazy = _reader.Take("?") != _isUngreedy;
        int copies = operand.Copies;
        if (repetition[0] == '{')
        {
            int[] counts = Array.ConvertAll(repetition[1..^1].Split(',', StringSplitOptions.RemoveEmptyEntries),
                static digits => digits.Length > 4 ? CopiesMax + 1 : int.Parse(digits, CultureInfo.InvariantCulture));
            copies = repetition == "{0,}" ? copies : Math.Max(1, copies * counts[^1]);
            if (counts[0] > counts[^1] || copies > CopiesMax)
            {
                throw _reader.Fault("invalid repeat count", start);
            }
        }

        if (TakeRepetition() is not null)
        {
            throw _reader.Fault("invalid nested repetition operator", start);
        }

        if (operand.Repetitions > 0) // as in a*(?i)+
        {
            _outline.Insert(operand.Start, "(?:").Append(')');
        }

        _outline.Append(repetition).Append(isLazy ? "?" : "");
        return new Operand(operand.Start, copies, operand.Repetitions + 1);
    }

    /// <returns>Null for flags and for an empty quotation, which add nothing that could be repeated.</returns>
    private Operand? NextOperand(int depth)
    {
        if (_reader.Take("("))
        {
            return Group(depth);
        }

        if (_reader.Take(@"\Q"))
        {
            Operand? last = null;
            while (!_reader.Rest.IsEmpty && !_reader.Take(@"\E"))
            {
                last = Add(_reader.Literal(_reader.TakeRune()));
            }

            return last;
        }

        if (_reader.Take("."))
        {
            return Add(_dotMatchesNewline ? RuneSet.All : ExceptNewline);
        }

        (string? anchor, int length) = _reader.Rest switch
        {
            ['^', ..] => (_isMultiline ? "^" : @"\A", 1),
            ['$', ..] => (_isMultiline ? "$" : @"\z", 1),
            ['\\', 'A' or 'z' or 'b' or 'B', ..] => (_reader.Rest[..2].ToString(), 2),
            _ => (null, 0),
        };
        _reader.At += length;
        return anchor is null ? Add(_reader.TakeClass()) : Add($"(?m:{anchor})");
    }

    private Operand? Group(int depth)
    {
        int start = _reader.At - 1;
        (bool, bool, bool, bool) outer = (_reader.IgnoresCase, _isMultiline, _dotMatchesNewline, _isUngreedy);
        string opening = "("; // also for a named group, which .NET would number after all others
        if (_reader.Take("?P<") || _reader.Take("?<"))
        {
            if (_reader.TakeUntil(">") is not { Length: > 0 } name || !name.All(static c => c == '_' || char.IsAsciiLetterOrDigit(c)))
            {
                throw _reader.Fault("invalid named capture", start);
            }

            _groups.Add(name);
        }
        else if (!_reader.Take("?"))
        {
            _groups.Add(_groups.Count.ToString(CultureInfo.InvariantCulture));
        }
        else if (SetFlags(start) == ':')
        {
            opening = "(?:";
        }
        else
        {
            return null;
        }

        Operand group = Add(opening) with { Copies = Alternatives(depth + 1) };
        if (!_reader.Take(")"))
        {
            throw _reader.Fault("missing closing )");
        }

        _outline.Append(')');
        (_reader.IgnoresCase, _isMultiline, _dotMatchesNewline, _isUngreedy) = outer;
        return group;
    }

    /// <returns>The colon or parenthesis that ends the flags.</returns>
    private int SetFlags(int start)
    {
        bool isOn = true;
        while (true)
        {
            int flag = _reader.TakeRune();
            switch (flag)
            {
                case 'i':
                    _reader.IgnoresCase = isOn;
                    break;
                case 'm':
                    _isMultiline = isOn;
                    break;
                case 's':
                    _dotMatchesNewline = isOn;
                    break;
                case 'U':
                    _isUngreedy = isOn;
                    break;
                case '-' when isOn && _reader.Rest is not [':' or ')', ..]:
                    isOn = false;
                    break;
                case ':' or ')':
                    return flag;
                default:
                    throw _reader.Fault("invalid or unsupported Perl syntax", start);
            }
        }
    }

    private Operand Add(RuneSet set)
    {
        if (_classes.TryAdd(set, _classes.Count) && _classes.Count > ClassesMax)
        {
            throw new ArgumentException($"{PatternReader.TooLarge}: it has more than {ClassesMax} different characters and classes");
        }

        return Add(((char)(FirstClass + _classes[set])).ToString());
    }

    private Operand Add(string text)
    {
        _outline.Append(text);
        return new Operand(_outline.Length - text.Length, Copies: 1, Repetitions: 0);
    }

    /// <summary>The end of the outline from <paramref name="Start"/> on, to which a repetition would apply.</summary>
    private sealed record Operand(int Start, int Copies, int Repetitions);
}
