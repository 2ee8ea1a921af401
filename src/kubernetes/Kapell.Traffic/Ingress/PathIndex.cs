using Kapell.Traffic.Patterns;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Ingress;

/// <summary>A rule of an Ingress, or a match of a route.</summary>
/// <param name="Prefix">The path, without its final slash, with which all matching paths begin. Null to test every path.</param>
/// <param name="Rank">Higher for the rule that wins.</param>
/// <param name="Created">The object's creation time, which decides between equal ranks.</param>
/// <param name="Matches">Tests the decoded path; the request is null if only the rules of Ingresses are asked.</param>
/// <param name="Backends">The backends, which share the requests by their weights.</param>
internal sealed record PathRule(
    string? Prefix, (int, int) Rank, string Created, Func<string, HttpRequest?, bool> Matches, IngressBackend[] Backends)
{
    private const ulong GoldenRatio = 0x9E3779B97F4A7C15;
    private readonly ulong _weights = (ulong)Backends.Sum(static b => (long)b.Weight);
    private ulong _turn;

    /// <summary>The namespace of the Ingress or route.</summary>
    public required string Namespace { get; init; }

    public static PathRule? Better(PathRule? a, PathRule? b) => a is null || b is null ? a ?? b
        : (a.Rank.CompareTo(b.Rank) is not 0 and var order ? order > 0 : string.CompareOrdinal(a.Created, b.Created) <= 0) ? a : b;

    /// <summary>Maps a turn to a number below the total. Multiples of the golden ratio spread even a short run of turns evenly.</summary>
    public static long Spread(ulong turn, ulong total) => (long)Math.BigMul(unchecked(turn * GoldenRatio), total, out _);

    /// <summary>Chooses a backend by the weights.</summary>
    /// <param name="start">Varies with each table, so that frequent rebuilds do not favor the first choices.</param>
    public IngressBackend Next(ulong start)
    {
        long point = Backends.Length == 1 ? 0 : Spread(start + Interlocked.Increment(ref _turn), _weights);
        int index = 0;
        while ((point -= Backends[index].Weight) >= 0)
        {
            index++;
        }

        return Backends[index];
    }
}

/// <summary>The rules of one host. A lookup costs one hash for each path segment, and one test for each pattern.</summary>
internal sealed class PathIndex
{
    private readonly Dictionary<string, PathRule[]>.AlternateLookup<ReadOnlySpan<char>> _byPrefix;
    private readonly PathRule[] _patterns;
    private readonly int _longest;

    /// <param name="rules">Oldest first. The sort is stable, so the oldest wins between equal ranks.</param>
    public PathIndex(IEnumerable<PathRule> rules)
    {
        PathRule[] sorted = [.. rules.OrderByDescending(static r => r.Rank)];
        _patterns = [.. sorted.Where(static r => r.Prefix is null)];
        _byPrefix = sorted.Where(static r => r.Prefix is not null).GroupBy(static r => r.Prefix!)
            .ToDictionary(static g => g.Key, static g => g.ToArray(), StringComparer.Ordinal).GetAlternateLookup<ReadOnlySpan<char>>();
        _longest = sorted.Max(static r => r.Prefix?.Length) ?? 0;
    }

    /// <param name="admits">Tests a rule's namespace; null admits all.</param>
    public PathRule? Find(string path, HttpRequest? request, Predicate<string>? admits)
    {
        PathRule? found = null;
        for (int end = path.Length; found is null && end >= 0; end = end == 0 ? -1 : Math.Max(0, path.LastIndexOf('/', end - 1)))
        {
            found = end <= _longest && _byPrefix.TryGetValue(path.AsSpan(0, end), out PathRule[]? rules)
                ? First(rules, path, request, admits) : null;
        }

        return PathRule.Better(found, First(_patterns, path, request, admits));
    }

    private static PathRule? First(PathRule[] rules, string path, HttpRequest? request, Predicate<string>? admits)
    {
        foreach (PathRule rule in rules)
        {
            if (admits?.Invoke(rule.Namespace) == false)
            {
                continue;
            }

            if (rule.Backends[0].HasPattern && !MatchTime.Allows(request, rule.Namespace))
            {
                return null;
            }

            if (rule.Matches(path, request))
            {
                return rule;
            }
        }

        return null;
    }
}
