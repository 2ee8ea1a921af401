using System.Globalization;
using System.Text.RegularExpressions;
using static Kapell.Machinery.Patterns.Instruction;

namespace Kapell.Machinery.Patterns;

/// <summary>Parses the groups, alternatives, repetitions and anchors of RE2's syntax, and compiles them.</summary>
/// <remarks>Go: regexp/syntax, with the flags of regexp.Compile</remarks>
internal sealed partial class PatternParser
{
    private const int LengthMax = 64 << 10;
    private const int DepthMax = 200;
    private const int ClassesMax = 500; // different ones, literals included
    private const int CopiesMax = 1000; // Go's limit for the product of nested counts
    private const int GroupsMax = 1000;
    private const int InstructionsMax = 50_000;
    private const int CopiedMax = 20 * InstructionsMax; // each level of nested repetitions copies its operand again
    private static readonly RuneSet ExceptNewline = RuneSet.Of([('\n', '\n')]).Complement();

    private readonly PatternReader _reader;
    private readonly List<Instruction> _code = [];
    private readonly HashSet<RuneSet> _classes = [];
    private readonly List<string> _groups = ["0"];
    private long _copied;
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

        if (parser._code.Count > InstructionsMax || parser._groups.Count > GroupsMax)
        {
            throw TooLarge();
        }

        return new RuneRegex(pattern, [.. parser._code], [.. parser._groups]);
    }

    private static ArgumentException TooLarge() =>
        new($"{PatternReader.TooLarge}: use fewer groups or smaller counts, and check the length separately");

    [GeneratedRegex(@"\A(?:[*+?]|\{(?:0|[1-9][0-9]*)(?:,(?:0|[1-9][0-9]*)?)?\})")]
    private static partial Regex Repetition();

    /// <summary>Parses up to the end of the current group, and returns the most copies that its counts make of one character.</summary>
    private int Alternatives(int depth)
    {
        CheckDepth(depth);
        int copies = 1, branch = _code.Count;
        List<int> jumps = []; // from the end of each alternative to the end of the last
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
                _code.Insert(branch, new Fork(1, _code.Count - branch + 2));
                jumps.Add(_code.Count);
                _code.Add(new Fork(0, 0));
                (branch, last) = (_code.Count, null);
            }
            else
            {
                last = NextOperand(depth) ?? last;
            }
        }

        jumps.ForEach(at => _code[at] = new Fork(_code.Count - at, _code.Count - at));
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
        int min = repetition == "+" ? 1 : 0;
        int? max = repetition == "?" ? 1 : null;
        if (repetition[0] == '{')
        {
            int[] counts = Array.ConvertAll(repetition[1..^1].Split(',', StringSplitOptions.RemoveEmptyEntries),
                static digits => digits.Length > 4 ? CopiesMax + 1 : int.Parse(digits, CultureInfo.InvariantCulture));
            (min, max) = (counts[0], repetition[^2] == ',' ? null : counts[^1]);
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

        Instruction[] body = [.. _code[operand.Start..]];
        _code.RemoveRange(operand.Start, body.Length);
        AddCopies(body, min, max, isLazy);
        return new Operand(operand.Start, copies, operand.Repetitions + 1);
    }

    /// <param name="max">Null for any number.</param>
    private void AddCopies(Instruction[] body, int min, int? max, bool isLazy)
    {
        Fork Choice(int more, int enough) => isLazy ? new Fork(enough, more) : new Fork(more, enough);
        int copies = max ?? Math.Max(min, 1);
        int length = (copies * body.Length) + (copies - min) + (max is null ? 1 : 0), end = _code.Count + length;
        _copied += length;
        if (end > InstructionsMax || _copied > CopiedMax)
        {
            throw TooLarge();
        }

        for (int copy = 0; copy < copies; copy++)
        {
            if (copy >= min)
            {
                _code.Add(Choice(1, end - _code.Count));
            }

            _code.AddRange(body);
        }

        if (max is null)
        {
            _code.Add(Choice(-body.Length, 1));
        }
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

        (char anchor, int length) = _reader.Rest switch
        {
            ['^', ..] => (_isMultiline ? '^' : 'A', 1),
            ['$', ..] => (_isMultiline ? '$' : 'z', 1),
            ['\\', 'A' or 'z' or 'b' or 'B', ..] => (_reader.Rest[1], 2),
            _ => default,
        };
        _reader.At += length;
        return length == 0 ? Add(_reader.TakeClass()) : Add(new Anchor(anchor));
    }

    private Operand? Group(int depth)
    {
        int start = _reader.At - 1;
        (bool, bool, bool, bool) outer = (_reader.IgnoresCase, _isMultiline, _dotMatchesNewline, _isUngreedy);
        int number = _groups.Count;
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
        else if (SetFlags(start) != ':')
        {
            return null;
        }

        bool captures = _groups.Count > number;
        int first = captures ? Add(new Save(2 * number)).Start : _code.Count;
        Operand group = new(first, Alternatives(depth + 1), Repetitions: 0);
        if (!_reader.Take(")"))
        {
            throw _reader.Fault("missing closing )");
        }

        if (captures)
        {
            _code.Add(new Save((2 * number) + 1));
        }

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
        if (!_classes.TryGetValue(set, out RuneSet? known) && _classes.Add(set) && _classes.Count > ClassesMax)
        {
            throw new ArgumentException($"{PatternReader.TooLarge}: it has more than {ClassesMax} different characters and classes");
        }

        return Add(new Take(known ?? set));
    }

    private Operand Add(Instruction step)
    {
        _code.Add(step);
        return new Operand(_code.Count - 1, Copies: 1, Repetitions: 0);
    }

    /// <summary>The end of the code from <paramref name="Start"/> on, to which a repetition would apply.</summary>
    private sealed record Operand(int Start, int Copies, int Repetitions);
}
