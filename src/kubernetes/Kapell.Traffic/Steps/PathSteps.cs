using Kapell.Traffic.Patterns;

namespace Kapell.Traffic.Steps;

/// <summary>Removes the first of the prefixes with which the path begins, and names it in X-Forwarded-Prefix.</summary>
internal sealed record StripPrefix(string[] Prefixes) : RequestStep
{
    public override ValueTask<Answer?> RunAsync(Visit visit)
    {
        string path = visit.Target.Path;
        string? prefix = Array.Find(Prefixes, p => path.StartsWith(p, StringComparison.Ordinal));
        if (prefix is not null)
        {
            visit.Request.Headers["X-Forwarded-Prefix"] = prefix;
            visit.Target = visit.Target.WithPath(path[prefix.Length..]);
        }

        return default;
    }
}

/// <summary>Puts a prefix before the path.</summary>
internal sealed record AddPrefix(string Prefix) : RequestStep
{
    public override ValueTask<Answer?> RunAsync(Visit visit)
    {
        visit.Target = visit.Target.WithPath(visit.Keep(Prefix + visit.Target.Path));
        return default;
    }
}

/// <summary>Replaces the path, and names the former one in X-Replaced-Path.</summary>
/// <param name="Pattern">Null replaces every path as a whole.</param>
internal sealed record ReplacePath(RoutePattern? Pattern, string Replacement) : RequestStep
{
    public override bool MayBlock => Pattern is not null;

    public override ValueTask<Answer?> RunAsync(Visit visit)
    {
        string path = visit.Target.Path;
        if (Pattern?.IsMatch(path) != false)
        {
            visit.Request.Headers["X-Replaced-Path"] = path;
            visit.Target = visit.Target.WithPath(visit.Keep(Pattern?.Replace(path, Replacement) ?? Replacement));
        }

        return default;
    }
}
