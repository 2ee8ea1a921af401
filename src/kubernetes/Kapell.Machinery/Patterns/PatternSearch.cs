using System.Text;
using static Kapell.Machinery.Patterns.Instruction;

namespace Kapell.Machinery.Patterns;

/// <summary>
/// One search for a pattern's leftmost match. It follows all ways through the pattern together, so each code point visits each instruction
/// once at most (Pike's algorithm). .NET's linear engine has no such bound: nested counts cost it seconds on a hundred characters.
/// </summary>
/// <param name="groups">The number of groups whose places are wanted, with the whole match as the first.</param>
/// <param name="charge">Is told the steps as they are taken, and may end the search by throwing.</param>
internal sealed class PatternSearch(Instruction[] code, int groups, Action<long>? charge)
{
    private readonly int[] _visited = new int[code.Length + 1]; // the last position at which each instruction was reached, plus one
    private readonly Stack<Way> _forks = new();
    private long _steps = code.Length / 8;

    /// <returns>The slots of <see cref="Save"/>, with -1 for a group that took no part. Null if nothing matches.</returns>
    public int[]? Find(ReadOnlySpan<char> text, int start)
    {
        int[] unset = new int[2 * groups];
        Array.Fill(unset, -1);
        List<Way> ways = [], next = []; // in the order of preference
        (Way Way, int End)? found = null;
        bool isAnchored = code is [Anchor { Kind: 'A' }, ..];
        bool isInsideRune = start > 0 && start < text.Length && char.IsSurrogatePair(text[start - 1], text[start]);
        int at = isInsideRune ? start + 1 : start;
        while (true)
        {
            if (found is null)
            {
                Follow(new Way(0, at, unset), text, at, ways);
            }

            Rune.DecodeFromUtf16(text[at..], out Rune rune, out int width);
            foreach (Way way in ways)
            {
                if (way.Place == code.Length)
                {
                    found = (way, at);
                    break; // Only the ways before this one can still give a better match.
                }

                if (width > 0 && ((Take)code[way.Place]).Set.Contains(rune.Value))
                {
                    Follow(way.After(1), text, at + width, next);
                }
            }

            charge?.Invoke(_steps);
            if (width == 0 || (next.Count == 0 && (found is not null || isAnchored)))
            {
                return found is var (best, end) ? [best.Start, end, .. best.Slots.AsSpan(2)] : null;
            }

            ways.Clear();
            (ways, next, at, _steps) = (next, ways, at + width, 0);
        }
    }

    /// <summary>Adds the ways that lead from here, without consuming anything, to a <see cref="Take"/> or to the end.</summary>
    private void Follow(Way from, ReadOnlySpan<char> text, int at, List<Way> into)
    {
        _forks.Push(from);
        while (_forks.TryPop(out Way way))
        {
            while (_visited[way.Place] != at + 1)
            {
                _visited[way.Place] = at + 1;
                _steps++;
                switch (way.Place < code.Length ? code[way.Place] : null)
                {
                    case Take or null:
                        into.Add(way);
                        break;
                    case Fork fork:
                        _forks.Push(way.After(fork.Second));
                        way = way.After(fork.First);
                        break;
                    case Save save:
                        way = way.Noting(save.Slot, at).After(1);
                        break;
                    case Anchor anchor when anchor.HoldsAt(text, at):
                        way = way.After(1);
                        break;
                }
            }
        }
    }

    /// <param name="Place">The index of the next instruction.</param>
    /// <param name="Slots">Shared between ways, and never changed.</param>
    private readonly record struct Way(int Place, int Start, int[] Slots)
    {
        public Way After(int distance) => this with { Place = Place + distance };

        public Way Noting(int slot, int at)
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
