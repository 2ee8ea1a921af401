using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using Kapell.Cel.Costs;
using Kapell.Cel.Values;
using Kapell.Machinery;

namespace Kapell.Cel.Functions;

/// <summary>The functions that take a regular expression: CEL's matches, and Kubernetes' find and findAll.</summary>
internal static class Patterns
{
    // At most, a pattern's classes take roughly this much memory, and as much again for every hundred characters.
    private const long PatternBytes = 200_000;
    private const long CachedBytesMax = 48 << 20;
    private static readonly ConcurrentDictionary<(string Pattern, bool IsNew), Regex> Cache = new();
    private static long _cachedBytes;

    public static IEnumerable<Overload> Overloads() =>
    [
        new("matches(string, string) bool", a => Matches(a)),
        new(".matches(string, string) bool", a => Matches(a), TextCosts.Matches),
        new(".find(string, string) string", a => FindAll(a).FirstOrDefault(""), TextCosts.Find),
        new(".findAll(string, string) list(string)", a => FindAll(a).ToArray(), TextCosts.Find),
        new(".findAll(string, string, int) list(string)", a => FindAll(a).Take(Texts.Limit(a.Int(2))).ToArray(), TextCosts.Find),
    ];

    /// <param name="isNew">False to accept what only the syntax of earlier releases allows.</param>
    public static Regex Compile(string pattern, Budget budget, bool isNew = true)
    {
        if (Cache.TryGetValue((pattern, isNew), out Regex? known))
        {
            return known;
        }

        long bytes = PatternBytes + (PatternBytes * pattern.Length / 100);
        budget.Work(bytes / 2);
        if (Interlocked.Add(ref _cachedBytes, bytes) > CachedBytesMax)
        {
            Interlocked.Exchange(ref _cachedBytes, bytes);
            Cache.Clear();
        }

        try
        {
            return Cache[(pattern, isNew)] = isNew ? GoRegex.Compile(pattern) : GoRegex.CompileStored(pattern);
        }
        catch (ArgumentException e)
        {
            throw new CelException($"error parsing regexp: {e.Message}");
        }
    }

    private static Regex PatternOf(Arguments a)
    {
        a.Budget.Work(a.Text(0).Length + a.Text(1).Length);
        return Compile(a.Text(1), a.Budget, isNew: false);
    }

    private static bool Matches(Arguments a) => Find(PatternOf(a), a.Text(0), 0, a.Budget) is not null;

    private static (int Start, int End)? Find(Regex pattern, string text, int from, Budget budget)
    {
        try
        {
            return GoRegex.Find(pattern, text, from, budget.Work);
        }
        catch (RegexMatchTimeoutException)
        {
            // A pattern in the former syntax counts no steps. Its timeout uses up the budget, which throws.
            budget.Work(int.MaxValue);
            throw;
        }
    }

    private static IEnumerable<object?> FindAll(Arguments a)
    {
        (Regex pattern, string text) = (PatternOf(a), a.Text(0));
        int from = 0, lastEnd = -1;
        while (from <= text.Length && Find(pattern, text, from, a.Budget) is (int start, int end))
        {
            // Go finds no empty match directly after another match, or inside a code point.
            a.Budget.Work(8 * Budget.PerItem);
            if (end > start || (start != lastEnd && (start == text.Length || !char.IsLowSurrogate(text[start]))))
            {
                yield return text[start..end];
            }

            (from, lastEnd) = (end > start ? end : end + 1, end);
        }
    }
}
