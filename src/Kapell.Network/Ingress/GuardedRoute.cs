namespace Kapell.Network.Ingress;

/// <summary>
/// The requests that a rule's guards cover. A guard covers more than its rule matches, because a backend may read <c>//admin</c>,
/// <c>/Admin</c> or <c>/x/..%2Fadmin</c> as <c>/admin</c>, and such a request must not reach it through an open rule.
/// </summary>
internal sealed class GuardedRoute
{
    private readonly string _path, _pathType;

    /// <param name="host">The rule's host: a name, a wildcard, or empty for all.</param>
    public GuardedRoute(string host, string path, string pathType, IReadOnlyList<IngressGuard> guards)
    {
        // For other controllers such a path is a regular expression or a plain prefix: cover all that begins with its literal part.
        int special = pathType == "Exact" ? -1 : path.AsSpan().IndexOfAny("([{*?+|$\\^.");
        bool isPattern = special >= 0 && (pathType != "Prefix" || path.AsSpan().ContainsAny("([{*?+|$\\^"));
        string literal = !isPattern ? path : path[..(path[special] is '*' or '?' or '{' ? Math.Max(0, special - 1) : special)];
        (Host, _path, _pathType, Guards) = (host, Normal(literal), isPattern ? "" : pathType, guards);
    }

    public string Host { get; }

    public IReadOnlyList<IngressGuard> Guards { get; }

    /// <summary>The length of the covered path, to compare how specific two rules are.</summary>
    public int Length => _path.Length;

    /// <summary>Returns a path without empty and dot segments, parameters (<c>;a=b</c>), escaped slashes and the final slash.</summary>
    public static string Normal(string path)
    {
        List<string> segments = [];
        foreach (string segment in Uri.UnescapeDataString(path).Split('/', '\\').Select(static s => s.Split(';')[0]))
        {
            if (segment == ".." && segments.Count > 0)
            {
                segments.RemoveAt(segments.Count - 1);
            }
            else if (segment is not ("" or "." or ".."))
            {
                segments.Add(segment);
            }
        }

        return string.Concat(segments.Select(static s => "/" + s));
    }

    /// <param name="path">A result of <see cref="Normal"/>.</param>
    public bool Covers(string path) => path.StartsWith(_path, StringComparison.OrdinalIgnoreCase)
        && (path.Length == _path.Length || _pathType switch { "Exact" => false, "Prefix" => path[_path.Length] == '/', _ => true });
}
