using System.Text;
using System.Text.RegularExpressions;

namespace Kapell.Machinery.Patterns;

/// <summary>
/// A <see cref="Regex"/> that matches code points: it spells a text in an <see cref="Alphabet"/>, runs the engine on that, and maps the
/// positions back. It uses the extension points of .NET's source generator.
/// </summary>
internal sealed class RuneRegex : Regex
{
    /// <param name="source">The pattern as its author wrote it.</param>
    /// <param name="groups">The groups' names by number.</param>
    public RuneRegex(string source, Regex engine, Alphabet alphabet, string[] groups)
    {
        pattern = source;
        internalMatchTimeout = InfiniteMatchTimeout;
        factory = new Factory(engine, alphabet);
        capsize = groups.Length;
        capslist = groups;
        capnames = [];
        for (int number = groups.Length - 1; number >= 0; number--) // of two groups with one name, the first counts
        {
            capnames[groups[number]] = number;
        }
    }

    private sealed class Factory(Regex engine, Alphabet alphabet) : RegexRunnerFactory
    {
        protected override RegexRunner CreateInstance() => new Runner(engine, alphabet);
    }

    /// <summary>The state of one search. A Regex lends its runner to one thread at a time.</summary>
    private sealed class Runner(Regex engine, Alphabet alphabet) : RegexRunner
    {
        // Each further match in a text is another scan, which must not spell it again. Weak, so that no pattern keeps a large text alive.
        private readonly WeakReference<Spelling?> _last = new(null);

        protected override void Scan(ReadOnlySpan<char> text)
        {
            string whole = runtext?.Length == text.Length ? runtext : text.ToString();
            if (!_last.TryGetTarget(out Spelling? spelling) || !ReferenceEquals(spelling.Text, whole))
            {
                spelling = Spell(whole);
                _last.SetTarget(spelling);
            }

            int start = spelling.LetterAt(runtextpos);
            if (runtext is null)
            {
                // The methods for spans show no groups, which are the costly part of a match.
                ValueMatchEnumerator matches = engine.EnumerateMatches(spelling.Letters, start);
                if (matches.MoveNext())
                {
                    Found(spelling, 0, matches.Current.Index, matches.Current.Length);
                }

                return;
            }

            GroupCollection groups = engine.Match(spelling.Letters, start).Groups;
            for (int number = groups.Count - 1; number >= 0; number--) // the whole match last, which sets the position
            {
                if (groups[number].Success)
                {
                    Found(spelling, number, groups[number].Index, groups[number].Length);
                }
            }
        }

        private void Found(Spelling spelling, int group, int letter, int letters)
        {
            runtextpos = spelling.OffsetOf(letter + letters);
            Capture(group, spelling.OffsetOf(letter), runtextpos);
        }

        private Spelling Spell(string text)
        {
            if (Ascii.IsValid(text))
            {
                return new Spelling(text, text.Replace('\n', alphabet.LetterOf('\n')), null);
            }

            StringBuilder letters = new(text.Length);
            List<int> offsets = new(text.Length + 1) { 0 };
            foreach (Rune rune in text.EnumerateRunes())
            {
                letters.Append(alphabet.LetterOf(rune.Value));
                offsets.Add(offsets[^1] + rune.Utf16SequenceLength);
            }

            return new Spelling(text, letters.ToString(), offsets);
        }
    }

    /// <param name="Offsets">The position in the text of each letter, and of the end. Null if the positions are the same.</param>
    private sealed record Spelling(string Text, string Letters, List<int>? Offsets)
    {
        public int OffsetOf(int letter) => Offsets?[letter] ?? letter;

        /// <summary>Returns the first letter at or after an offset.</summary>
        public int LetterAt(int offset)
        {
            int at = Offsets?.BinarySearch(offset) ?? offset;
            return at >= 0 ? at : ~at;
        }
    }
}
