using System.Text.Json;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Kapell.Traffic.Gateways;

/// <summary>A route's CORS filter. Its headers replace the backend's, also for an origin that it does not allow.</summary>
internal sealed class RouteCors(JsonElement filter)
{
    private readonly string[] _origins = [.. filter.Items("allowOrigins").Select(static o => WithoutDefaultPort(o.ToString()))];
    private readonly string _methods = List(filter, "allowMethods"), _headers = List(filter, "allowHeaders");
    private readonly string _exposed = List(filter, "exposeHeaders"), _maxAge = $"{filter.Long("maxAge", 5)}";
    private readonly bool _allowsCredentials = filter.Bool("allowCredentials");

    public void Apply(HttpContext context, bool isPreflight)
    {
        (IHeaderDictionary asked, IHeaderDictionary headers) = (context.Request.Headers, context.Response.Headers);
        foreach (string name in headers.Keys.Where(static k => k.StartsWith("Access-Control-", StringComparison.OrdinalIgnoreCase))
            .ToList())
        {
            headers.Remove(name);
        }

        headers.Append("Vary", "Origin");
        string origin = WithoutDefaultPort(asked.Origin.ToString());
        if (origin.Length == 0 || !_origins.Any(allowed => Matches(allowed, origin)))
        {
            return;
        }

        // With credentials a browser reads * as a name, so the answer repeats what the request asks for.
        static StringValues Or(string list, StringValues all) => list == "*" ? all : list.Length == 0 ? default(StringValues) : list;
        headers.AccessControlAllowOrigin = asked.Origin;
        headers.AccessControlAllowCredentials = _allowsCredentials ? "true" : null;
        headers.AccessControlExposeHeaders = Or(_exposed, _allowsCredentials ? string.Join(", ", headers.Keys) : "*");
        if (isPreflight)
        {
            headers.AccessControlAllowMethods = Or(_methods, asked.AccessControlRequestMethod);
            headers.AccessControlAllowHeaders = Or(_headers, asked.AccessControlRequestHeaders);
            headers.AccessControlMaxAge = _maxAge;
        }
    }

    private static string List(JsonElement filter, string field) => string.Join(", ", filter.Items(field));

    private static string WithoutDefaultPort(string origin) => origin.ToLowerInvariant().Split(':') switch
    {
        ["http", var host, "80"] => "http:" + host,
        ["https", var host, "443"] => "https:" + host,
        var parts => string.Join(':', parts),
    };

    // A wildcard stands for one or more labels of the host.
    private static bool Matches(string allowed, string origin) => allowed == "*" || allowed == origin
        || (allowed.Split('*') is [var before, var after] && origin.Length > before.Length + after.Length
            && origin.StartsWith(before, StringComparison.Ordinal) && origin.EndsWith(after, StringComparison.Ordinal)
            && origin[before.Length..^after.Length].All(static c => char.IsAsciiLetterOrDigit(c) || c is '-' or '.'));
}
