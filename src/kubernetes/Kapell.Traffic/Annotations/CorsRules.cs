using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Annotations;

/// <summary>The CORS headers of a route. A null property sends no header.</summary>
internal sealed class CorsRules(string[] origins)
{
    public bool AllowsCredentials { get; init; }

    public string? Methods { get; init; }

    public string? Headers { get; init; }

    public string? Exposed { get; init; }

    public string? MaxAge { get; init; }

    public static bool IsPreflight(HttpRequest request) =>
        HttpMethods.IsOptions(request.Method) && request.Headers.AccessControlRequestMethod.Count > 0;

    /// <summary>Sets the response's headers for an allowed origin. They replace the backend's.</summary>
    public void Apply(HttpContext context)
    {
        IHeaderDictionary headers = context.Response.Headers;
        string origin = context.Request.Headers.Origin.ToString();
        bool isAny = origins.Contains("*");
        if (!isAny)
        {
            headers.Append("Vary", "Origin");
        }

        if (isAny || origins.Any(allowed => Matches(allowed, origin)))
        {
            headers.AccessControlAllowOrigin = isAny ? "*" : origin;
            headers["Access-Control-Allow-Credentials"] = AllowsCredentials ? "true" : null;
            headers["Access-Control-Allow-Methods"] = Methods;
            headers["Access-Control-Allow-Headers"] = Headers;
            headers["Access-Control-Expose-Headers"] = Exposed;
            headers["Access-Control-Max-Age"] = MaxAge;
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
