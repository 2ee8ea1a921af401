using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.Traffic.Steps;

/// <summary>A request's path and query as the client sent them. <c>HttpRequest.Path</c> is decoded and has no dot segments.</summary>
/// <param name="Query">Empty, or the query with its question mark.</param>
internal readonly record struct SentTarget(string Path, string Query)
{
    public static SentTarget Of(HttpContext context)
    {
        string target = context.Features.Get<IHttpRequestFeature>()?.RawTarget ?? "";
        if (!target.StartsWith('/'))
        {
            // The absolute form, http://host/path, or the asterisk of OPTIONS.
            int host = target.IndexOf("://", StringComparison.Ordinal), path = host < 0 ? -1 : target.IndexOfAny(['/', '?'], host + 3);
            target = path < 0 ? "/" : (target[path] == '?' ? "/" : "") + target[path..];
        }

        int query = target.IndexOf('?', StringComparison.Ordinal);
        return query < 0 ? new(target, "") : new(target[..query], target[query..]);
    }

    /// <summary>Replaces the path. Without its first slash, a path would continue the backend's address in a URL.</summary>
    public SentTarget WithPath(string path) => this with { Path = path.StartsWith('/') ? path : "/" + path };

    public override string ToString() => Path + Query;
}
