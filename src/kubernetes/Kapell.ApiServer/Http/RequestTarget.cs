using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.WebUtilities;
using Microsoft.Extensions.Primitives;

namespace Kapell.ApiServer.Http;

/// <summary>
/// Reads a request's path and query as Go's net/url does, so that proxies, webhooks and aggregated servers mean the same request as this
/// server. Kestrel differs: it resolves <c>..</c>, leaves <c>%2F</c> encoded, and ignores the case of parameter names.
/// </summary>
internal static class RequestTarget
{
    /// <summary>Replaces the request's <c>Path</c> and <c>Query</c>.</summary>
    public static void Reread(HttpContext context)
    {
        ReadOnlySpan<char> raw = RawPath(context);
        if (raw.Contains('%') || (raw.Length > 0 && !raw.SequenceEqual(context.Request.Path.Value)))
        {
            context.Request.Path = new PathString(Uri.UnescapeDataString(raw));
        }

        if (context.Request.QueryString.HasValue)
        {
            Dictionary<string, StringValues> values = new(StringComparer.Ordinal);
            List<(string Name, string Value)> pairs = Pairs(context.Request.QueryString.Value);
            pairs.ForEach(pair => values[pair.Name] = pair.Value);
            foreach (IGrouping<string, string> same in values.Count == pairs.Count ? []
                : pairs.GroupBy(static p => p.Name, static p => p.Value))
            {
                values[same.Key] = same.ToArray();
            }

            context.Features.Set<IQueryFeature>(new QueryFeature(new QueryCollection(values)));
        }
    }

    /// <summary>Escapes a decoded path, so that decoding it once gives the same path.</summary>
    public static string Escape(string path) => new PathString(path.Replace("%", "%25", StringComparison.Ordinal)).ToUriComponent();

    /// <summary>The end of the path with the client's own escapes, which a proxied backend may depend on.</summary>
    /// <param name="decoded">That end of the decoded path: empty, or beginning with a slash.</param>
    public static string AsSent(HttpContext context, string decoded)
    {
        ReadOnlySpan<char> raw = RawPath(context);
        int slashes = decoded.AsSpan().Count('/');
        for (int at = raw.Length - 1; at >= 0 && slashes > 0; at--)
        {
            if ((raw[at] == '/' || raw[at..].StartsWith("%2F", StringComparison.OrdinalIgnoreCase)) && --slashes == 0 && raw[at] == '/')
            {
                return new PathString(raw[at..].ToString()).ToUriComponent();
            }
        }

        return Escape(decoded);
    }

    /// <summary>The path as the client sent it; empty if the request target is not a path, such as an absolute URL.</summary>
    private static ReadOnlySpan<char> RawPath(HttpContext context)
    {
        ReadOnlySpan<char> target = context.Features.Get<IHttpRequestFeature>()?.RawTarget;
        return target is not ['/', ..] ? [] : target.IndexOf('?') is >= 0 and int query ? target[..query] : target;
    }

    private static List<(string Name, string Value)> Pairs(string? query)
    {
        List<(string, string)> pairs = [];
        foreach (QueryStringEnumerable.EncodedNameValuePair pair in new QueryStringEnumerable(query))
        {
            pairs.Add((pair.DecodeName().ToString(), pair.DecodeValue().ToString()));
        }

        return pairs;
    }
}
