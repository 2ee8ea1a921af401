namespace Kapell.Differential.Harness;

/// <summary>Reduces a failing input by delta debugging.</summary>
internal static class Shrinker
{
    /// <summary>Removes items, large runs of them first, for as long as the rest still shows the difference.</summary>
    /// <param name="attemptsMax">The limit of calls of <paramref name="differs"/>.</param>
    public static async Task<IReadOnlyList<T>> ShrinkAsync<T>(
        IReadOnlyList<T> items, Func<IReadOnlyList<T>, Task<bool>> differs, int attemptsMax = 100)
    {
        int attempts = 0;
        for (int length = Math.Max(1, items.Count / 2); length > 0; length /= 2)
        {
            // Later items often depend on earlier ones, so they go first.
            for (int end = items.Count; end > 0 && attempts < attemptsMax; end -= length)
            {
                attempts++;
                T[] rest = [.. items.Take(end - length), .. items.Skip(end)];
                if (await differs(rest))
                {
                    items = rest;
                }
            }
        }

        return items;
    }
}
