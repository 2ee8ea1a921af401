using System.Globalization;

namespace Kapell.Machinery.Patterns;

/// <summary>
/// Gives each code point one UTF-16 letter. ASCII stands for itself. Other code points share a private-use letter if no class of the
/// pattern tells them apart. So an emoji is one character, and <c>\b</c> knows only ASCII's letters, both as in RE2.
/// </summary>
internal sealed class Alphabet
{
    private const int AsciiEnd = 0x80;
    private const int FirstLetter = 0xE000;
    private const int LettersMax = 1000;
    private readonly char _newline;
    private readonly int[] _starts; // of the intervals in which no class begins or ends
    private readonly char[] _letters; // of each interval
    private readonly List<int> _examples = []; // one code point of each letter

    /// <param name="hasLines">True if the pattern looks for the beginning or end of a line.</param>
    /// <exception cref="ArgumentException">The classes need too many letters.</exception>
    public Alphabet(RuneSet[] classes, bool hasLines)
    {
        // .NET's engine loses the groups of an anchored match whose text ends with a newline.
        _newline = hasLines ? '\n' : '\uFFFE';
        _starts = [AsciiEnd, .. classes.SelectMany(static set => set.Edges).Where(static edge => edge > AsciiEnd).Distinct().Order()];
        _letters = new char[_starts.Length];
        Dictionary<string, char> known = [];
        for (int i = 0; i < _starts.Length; i++)
        {
            int rune = _starts[i];
            string membership = new(Array.ConvertAll(classes, set => set.Contains(rune) ? '1' : '0'));
            if (known.TryAdd(membership, (char)(FirstLetter + known.Count)))
            {
                _examples.Add(rune);
            }

            if (known.Count > LettersMax)
            {
                throw new ArgumentException($"{PatternReader.TooLarge}: its classes overlap in more than {LettersMax} ways");
            }

            _letters[i] = known[membership];
        }
    }

    public char LetterOf(int rune)
    {
        if (rune < AsciiEnd)
        {
            return rune == '\n' ? _newline : (char)rune;
        }

        int at = Array.BinarySearch(_starts, rune);
        return _letters[at >= 0 ? at : ~at - 1];
    }

    /// <summary>Writes the letters of one of the classes in .NET's syntax.</summary>
    public string Write(RuneSet set)
    {
        IEnumerable<int> letters = Enumerable.Range(0, AsciiEnd).Concat(_examples).Where(set.Contains).Select(rune => (int)LetterOf(rune));
        string ranges = string.Concat(RuneSet.Of(letters.Select(static letter => (letter, letter))).Ranges
            .Select(static range => string.Create(CultureInfo.InvariantCulture, $@"\u{range.First:X4}-\u{range.Last:X4}")));
        return ranges.Length > 0 ? $"[{ranges}]" : @"\uFFFF"; // no code point has that letter
    }
}
