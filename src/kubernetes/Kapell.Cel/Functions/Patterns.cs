using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using Kapell.Cel.Costs;
using Kapell.Cel.Values;
using Kapell.Machinery;

namespace Kapell.Cel.Functions;

/// <summary>The functions that take a regular expression: CEL's matches, and Kubernetes' find and findAll.</summary>
internal static class Patterns
{
    // A compiled pattern takes roughly this much memory, and as much again for every hundred characters.
    private const long PatternBytes = 200_000;
    private const long CachedBytesMax = 48 << 20;
    private static readonly ConcurrentDictionary<(string Pattern, bool IsNew), Regex> Cache = new();
    private static long _cachedBytes;

    public static IEnumerable<Overload> Overloads() =>
    [
        new("matches(string, string) bool", a => PatternOf(a).IsMatch(a.Text(0))),
        new(".matches(string, string) bool", a => PatternOf(a).IsMatch(a.Text(0)), TextCosts.Matches),
        new(".find(string, string) string", a => PatternOf(a).Match(a.Text(0)).Value, TextCosts.Find),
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

    private static IEnumerable<object?> FindAll(Arguments a)
    {
        string text = a.Text(0);
        int end = -1;
        for (Match match = PatternOf(a).Match(text); match.Success; match = match.NextMatch())
        {
            // Go finds no empty match directly after another match, or inside a code point.
            a.Budget.Work(8 * Budget.PerItem);
            if (match.Length > 0 || (match.Index != end && (match.Index == text.Length || !char.IsLowSurrogate(text[match.Index]))))
            {
                yield return match.Value;
            }

            end = match.Index + match.Length;
        }
    }
}
