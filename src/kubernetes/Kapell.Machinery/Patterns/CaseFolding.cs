using System.Text;

namespace Kapell.Machinery.Patterns;

/// <summary>Unicode's simple case folding, which the flag <c>(?i)</c> applies.</summary>
internal static class CaseFolding
{
    private const int CasedEnd = 0x20000; // the higher planes have no cased letters
    private const int LongS = 0x17F; // folds to s, which .NET's invariant casing leaves out

    // For each folded letter, the other letters that fold to it.
    private static readonly ILookup<int, int> Variants =
        Enumerable.Range(0, CasedEnd).Where(static rune => Rune.IsValid(rune) && Fold(rune) != rune).ToLookup(Fold);

    private static readonly int[] Cased = [.. Variants.SelectMany(static letters => letters.Append(letters.Key)).Order()];

    /// <summary>Returns all cases of the set's letters, each as a range of one.</summary>
    public static IEnumerable<(int First, int Last)> CasesOf(RuneSet set)
    {
        foreach ((int first, int last) in set.Ranges)
        {
            int found = Array.BinarySearch(Cased, first);
            for (int i = found < 0 ? ~found : found; i < Cased.Length && Cased[i] <= last; i++)
            {
                int folded = Fold(Cased[i]);
                foreach (int letter in Variants[folded].Append(folded))
                {
                    yield return (letter, letter);
                }
            }
        }
    }

    private static int Fold(int rune) => rune == LongS ? 's' : Rune.ToLowerInvariant(Rune.ToUpperInvariant(new Rune(rune))).Value;
}
