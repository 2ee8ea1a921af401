using System.Buffers;
using Kapell.Traffic.Steps;

namespace Kapell.Traffic.Ingress;

/// <summary>
/// The requests that a rule's guards cover. A guard covers more than its rule matches, because a backend may read <c>//admin</c>,
/// <c>/Admin</c> or <c>/x/..%2Fadmin</c> as <c>/admin</c>, and such a request must not reach it through an open rule.
/// </summary>
internal sealed class GuardedRoute
{
    private static readonly SearchValues<char> Operators = SearchValues.Create(@"([{*?+|$\^");
    private static readonly SearchValues<char> OperatorsAndDot = SearchValues.Create(@"([{*?+|$\^.");
    private readonly string _path, _pathType;

    /// <param name="host">The rule's host: a name, a wildcard, or empty for all.</param>
    public GuardedRoute(string host, string path, string pathType, IReadOnlyList<IngressGuard> guards)
    {
        // For other controllers such a path is a regular expression or a plain prefix: cover all that begins with its literal part.
        bool isPattern = guards.Any(static g => g.Restricts) && pathType != "Exact" && path.AsSpan().ContainsAny(Operators);
        int special = path.AsSpan().IndexOfAny(OperatorsAndDot);
        string literal = !isPattern ? path : HasAlternatives(path) ? ""
            : path[..(path[special] is '*' or '?' or '{' ? Math.Max(0, special - 1) : special)];
        (Host, _path, _pathType, Guards) = (host, Normal(literal), isPattern ? "" : pathType, guards);
        Precedence = ((isPattern ? path : _path).Length * 2) + (pathType == "Exact" ? 1 : 0);
    }

    public string Host { get; }

    public bool IsRoot => _path.Length == 0;

    /// <summary>True if the rule serves nothing but ACME's HTTP-01 challenges.</summary>
    public bool IsForChallenges => (_path + "/").StartsWith(IngressGate.ChallengePrefix, StringComparison.Ordinal);

    public IReadOnlyList<IngressGuard> Guards { get; }

    /// <summary>
    /// Higher for the more specific of two rules that cover a path: the longer one, and of equal ones the exact one. A pattern counts as
    /// written, as in ingress-nginx.
    /// </summary>
    public int Precedence { get; }

    /// <summary>Returns a path without empty and dot segments, parameters (<c>;a=b</c>), escaped slashes and the final slash.</summary>
    /// <param name="resolvesDots">False to read <c>..</c> as a name, as some backends do.</param>
    public static string Normal(string path, bool resolvesDots = true)
    {
        List<string> segments = [];
        foreach (string segment in Uri.UnescapeDataString(path).Split('/', '\\').Select(static s => s.Split(';')[0]))
        {
            if (segment == ".." && segments.Count > 0 && resolvesDots)
            {
                segments.RemoveAt(segments.Count - 1);
            }
            else if (segment is not ("" or ".") && (segment != ".." || !resolvesDots))
            {
                segments.Add(segment);
            }
        }

        return string.Concat(segments.Select(static s => "/" + s));
    }

    public static bool HasDotSegments(string path) => Uri.UnescapeDataString(path).Split('/').Any(static s => s is "." or "..");

    /// <param name="path">A result of <see cref="Normal"/>.</param>
    public bool Covers(string path) => path.StartsWith(_path, StringComparison.OrdinalIgnoreCase)
        && (path.Length == _path.Length || _pathType switch { "Exact" => false, "Prefix" => path[_path.Length] == '/', _ => true });

    /// <summary>True if a pattern has a <c>|</c> outside of parentheses, so that its matches share no prefix.</summary>
    private static bool HasAlternatives(string pattern)
    {
        int depth = 0;
        return pattern.Any(c => (depth += c == '(' ? 1 : c == ')' ? -1 : 0) <= 0 && c == '|');
    }
}
