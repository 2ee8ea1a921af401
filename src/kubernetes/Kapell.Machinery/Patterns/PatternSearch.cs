using System.Text;
using static Kapell.Machinery.Patterns.Instruction;

namespace Kapell.Machinery.Patterns;

/// <summary>
/// One search for a pattern's leftmost match. It advances all candidates together, so each code point visits each instruction
/// once at most (Pike's algorithm). .NET's linear engine has no such bound: nested counts cost it seconds on a hundred characters.
/// </summary>
/// <param name="groups">The number of groups whose places are wanted, with the whole match as the first.</param>
/// <param name="charge">A callback that counts the steps. It may end the search by throwing.</param>
internal sealed class PatternSearch(Instruction[] code, int groups, Action<long> charge)
{
    private readonly int[] _visited = new int[code.Length + 1]; // the last position at which each instruction was reached, plus one
    private readonly Stack<Candidate> _forks = new();
    private long _steps = code.Length / 8;

    /// <returns>The slots of <see cref="Save"/>, with -1 for a group that took no part. Null if nothing matches.</returns>
    public int[]? Find(ReadOnlySpan<char> text, int start)
    {
        int[] unset = new int[2 * groups];
        Array.Fill(unset, -1);
        List<Candidate> candidates = [], next = []; // in the order of preference
        (Candidate Candidate, int End)? found = null;
        bool isAnchored = code is [Anchor { Kind: 'A' }, ..];
        bool isInsideRune = start > 0 && start < text.Length && char.IsSurrogatePair(text[start - 1], text[start]);
        int at = isInsideRune ? start + 1 : start;
        while (true)
        {
            if (found is null)
            {
                Follow(new Candidate(0, at, unset), text, at, candidates);
            }

            Rune.DecodeFromUtf16(text[at..], out Rune rune, out int width);
            foreach (Candidate candidate in candidates)
            {
                if (candidate.Next == code.Length)
                {
                    found = (candidate, at);
                    break; // Only the candidates before this one can still give a better match.
                }

                if (width > 0 && ((Take)code[candidate.Next]).Set.Contains(rune.Value))
                {
                    Follow(candidate.After(1), text, at + width, next);
                }
            }

            charge(_steps);
            if (width == 0 || (next.Count == 0 && (found is not null || isAnchored)))
            {
                return found is var (best, end) ? [best.Start, end, .. best.Slots.AsSpan(2)] : null;
            }

            candidates.Clear();
            (candidates, next, at, _steps) = (next, candidates, at + width, 0);
        }
    }

    /// <summary>Adds the candidates that reach, without consuming anything, a <see cref="Take"/> or the end.</summary>
    private void Follow(Candidate from, ReadOnlySpan<char> text, int at, List<Candidate> into)
    {
        _forks.Push(from);
        while (_forks.TryPop(out Candidate candidate))
        {
            while (_visited[candidate.Next] != at + 1)
            {
                _visited[candidate.Next] = at + 1;
                _steps++;
                switch (candidate.Next < code.Length ? code[candidate.Next] : null)
                {
                    case Take or null:
                        into.Add(candidate);
                        break;
                    case Fork fork:
                        _forks.Push(candidate.After(fork.Second));
                        candidate = candidate.After(fork.First);
                        break;
                    case Save save:
                        _steps += 4 * (groups - 1); // for the copy of the slots
                        candidate = candidate.Capture(save.Slot, at).After(1);
                        break;
                    case Anchor anchor when anchor.HoldsAt(text, at):
                        candidate = candidate.After(1);
                        break;
                }
            }
        }
    }

    /// <param name="Next">The index of the next instruction.</param>
    /// <param name="Slots">Shared between candidates, and never changed.</param>
    private readonly record struct Candidate(int Next, int Start, int[] Slots)
    {
        public Candidate After(int distance) => this with { Next = Next + distance };

        public Candidate Capture(int slot, int at)
        {
            if (slot >= Slots.Length)
            {
                return this;
            }

            int[] slots = [.. Slots];
            slots[slot] = at;
            return this with { Slots = slots };
        }
    }
}
