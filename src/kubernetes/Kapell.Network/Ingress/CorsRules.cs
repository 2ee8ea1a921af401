using Microsoft.AspNetCore.Http;

namespace Kapell.Network.Ingress;

/// <summary>The CORS headers of a route, with ingress-nginx's defaults.</summary>
/// <param name="read">Returns the annotation with this name after <c>cors-</c>, or null.</param>
internal sealed class CorsRules(Func<string, string?> read)
{
    private readonly string[] _origins = (read("allow-origin") ?? "*").Split(',', StringSplitOptions.TrimEntries);
    private readonly (string Name, string? Value)[] _headers =
    [
        ("Access-Control-Allow-Credentials", (read("allow-credentials") ?? "true") == "true" ? "true" : null),
        ("Access-Control-Allow-Methods", read("allow-methods") ?? "GET, PUT, POST, DELETE, PATCH, OPTIONS"),
        ("Access-Control-Allow-Headers", read("allow-headers")
            ?? "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization"),
        ("Access-Control-Expose-Headers", read("expose-headers")), ("Access-Control-Max-Age", read("max-age") ?? "1728000"),
    ];

    public static bool IsPreflight(HttpRequest request) =>
        HttpMethods.IsOptions(request.Method) && request.Headers.AccessControlRequestMethod.Count > 0;

    /// <summary>Sets the response's headers for an allowed origin. They replace the backend's.</summary>
    public void Apply(HttpContext context)
    {
        IHeaderDictionary headers = context.Response.Headers;
        string origin = context.Request.Headers.Origin.ToString();
        bool isAny = _origins.Contains("*");
        if (!isAny)
        {
            headers.Append("Vary", "Origin");
        }

        if (isAny || _origins.Any(allowed => Matches(allowed, origin)))
        {
            headers.AccessControlAllowOrigin = isAny ? "*" : origin;
            Array.ForEach(_headers, h => headers[h.Name] = h.Value);
        }
    }

    // A wildcard stands for one label of the host.
    private static bool Matches(string allowed, string origin) => allowed.Split('*') switch
    {
        [var before, var after] => origin.Length > before.Length + after.Length
            && origin.StartsWith(before, StringComparison.OrdinalIgnoreCase) && origin.EndsWith(after, StringComparison.OrdinalIgnoreCase)
            && origin[before.Length..^after.Length].All(static c => char.IsAsciiLetterOrDigit(c) || c == '-'),
        _ => origin.Length > 0 && allowed.Equals(origin, StringComparison.OrdinalIgnoreCase),
    };
}
