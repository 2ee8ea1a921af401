namespace Kapell.Base;

/// <summary>Finds "did you mean" suggestions for mistyped words.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class Closest
{
    /// <summary>Returns the known word with the smallest edit distance.</summary>
    /// <returns>Null if no known word is within one to three edits, depending on the word's length.</returns>
    public static string? To(string word, IEnumerable<string> known)
    {
        int mistakesMax = Math.Clamp(word.Length / 3, 1, 3);
        (string? Word, int Mistakes) best = (null, mistakesMax + 1);
        foreach (string candidate in known.Where(k => k.Length > 1 && Math.Abs(k.Length - word.Length) <= mistakesMax))
        {
            int mistakes = Mistakes(word, candidate);
            best = mistakes < best.Mistakes ? (candidate, mistakes) : best;
        }

        return best.Word;
    }

    /// <summary>
    /// The optimal string alignment distance: the number of insertions, deletions, substitutions and adjacent transpositions.
    /// </summary>
    private static int Mistakes(string a, string b)
    {
        int[,] table = new int[a.Length + 1, b.Length + 1];
        for (int i = 0; i <= a.Length; i++)
        {
            for (int j = 0; j <= b.Length; j++)
            {
                table[i, j] = i == 0 || j == 0 ? i + j
                    : Math.Min(Math.Min(table[i - 1, j], table[i, j - 1]) + 1, table[i - 1, j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1));
                if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
                {
                    table[i, j] = Math.Min(table[i, j], table[i - 2, j - 2] + 1);
                }
            }
        }

        return table[a.Length, b.Length];
    }
}
