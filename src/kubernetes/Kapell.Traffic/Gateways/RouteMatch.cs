using System.Text.Json;
using System.Text.RegularExpressions;
using Kapell.Machinery;
using Kapell.Traffic.Patterns;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.WebUtilities;

namespace Kapell.Traffic.Gateways;

/// <summary>
/// One match of an HTTPRoute's or GRPCRoute's rule. A part that cannot be evaluated matches every request, which then fails, so that the
/// request does not reach a wider rule.
/// </summary>
internal sealed class RouteMatch
{
    private readonly string _method = "";
    private readonly (string Name, Func<string, bool> Accepts)[] _headers, _queries;

    public RouteMatch(JsonElement match, bool isGrpc)
    {
        Fault = isGrpc ? Fault.OfFields(match, "method", "headers") : Fault.OfFields(match, "path", "method", "headers", "queryParams");
        (string type, string value) = isGrpc ? PathOf(match.Get("method"))
            : (GatewayInput.Text(match.Get("path"), "type", "PathPrefix"), GatewayInput.Text(match.Get("path"), "value", "/"));
        _method = isGrpc ? "" : match.Text("method");
        IsExact = type == "Exact";
        Pattern = type is "Exact" or "PathPrefix" ? null : Compile(type, value);
        Path = IsExact ? Decode(value) : type == "PathPrefix" ? Decode(value).TrimEnd('/') : Pattern is null ? "" : value;
        (_headers, _queries) = (Tests(match, "headers", StringComparer.OrdinalIgnoreCase), Tests(match, "queryParams", null));
        bool hasNoService = isGrpc && Pattern is not null && !match.Get("method").Has("service");
        Rank = (IsExact ? int.MaxValue : hasNoService ? 2 : Math.Max(1, Path.Length),
            (_method.Length > 0 ? 1 << 16 : 0) + (_headers.Length << 8) + _queries.Length);
    }

    /// <summary>The decoded path, a prefix without its final slash, or the text of the <see cref="Pattern"/>.</summary>
    public string Path { get; }

    public bool IsExact { get; }

    public RoutePattern? Pattern { get; }

    /// <summary>True if the path, a header or a parameter is matched by a regular expression.</summary>
    public bool HasPattern { get; private set; }

    /// <summary>Higher for the match that wins: by path, then by method, number of headers and number of query parameters.</summary>
    public (int Path, int Others) Rank { get; }

    public Fault? Fault { get; private set; }

    public static bool HasPrefix(string path, string prefix) =>
        path.StartsWith(prefix, StringComparison.Ordinal) && (path.Length == prefix.Length || path[prefix.Length] == '/');

    /// <param name="path">The decoded path without dot segments.</param>
    public bool Matches(string path, HttpRequest request)
    {
        if (!(Pattern?.IsMatch(path) ?? (IsExact ? path == Path : HasPrefix(path, Path)))
            || (_method.Length > 0 && _method != request.Method))
        {
            return false;
        }

        foreach ((string name, Func<string, bool> accepts) in _headers)
        {
            if (!request.Headers.TryGetValue(name, out var values) || !accepts(values.ToString()))
            {
                return false;
            }
        }

        foreach ((string name, Func<string, bool> accepts) in _queries)
        {
            if (FirstValue(request, name) is not { } value || !accepts(value))
            {
                return false;
            }
        }

        return true;
    }

    // HttpRequest.Query ignores the case of names, and a route must not.
    private static string? FirstValue(HttpRequest request, string name)
    {
        foreach (QueryStringEnumerable.EncodedNameValuePair pair in new QueryStringEnumerable(request.QueryString.Value))
        {
            if (pair.DecodeName().Span.SequenceEqual(name))
            {
                return pair.DecodeValue().ToString();
            }
        }

        return null;
    }

    // The decoder throws for %00, which no request may have either.
    private static string Decode(string path) =>
        path.StartsWith('/') && !path.Contains("%00", StringComparison.Ordinal) ? PathString.FromUriComponent(path).Value! : path;

    /// <summary>Translates a gRPC method match into a path match: a call's path is <c>/service/method</c>.</summary>
    private static (string Type, string Value) PathOf(JsonElement match) =>
        (GatewayInput.Text(match, "type", "Exact"), match.Text("service"), match.Text("method")) switch
        {
            ("Exact", var service, "") => ("PathPrefix", "/" + service),
            ("Exact", "", var method) => ("RegularExpression", "/[^/]+/" + Regex.Escape(method)),
            ("Exact", var service, var method) => ("Exact", $"/{service}/{method}"),
            var (type, service, method) => (type, $"/({(service is "" ? "[^/]+" : service)})/({(method is "" ? "[^/]+" : method)})"),
        };

    private (string, Func<string, bool>)[] Tests(JsonElement match, string field, StringComparer? names) =>
        [.. match.Items(field).DistinctBy(static t => t.Text("name"), names).Select(t => (t.Text("name"), Test(t)))];

    private Func<string, bool> Test(JsonElement test)
    {
        (string type, string value) = (GatewayInput.Text(test, "type", "Exact"), test.Text("value"));
        return type == "Exact" ? value.Equals : Compile(type, value) is { } pattern ? pattern.IsMatch : static _ => true;
    }

    private RoutePattern? Compile(string type, string pattern)
    {
        try
        {
            Fault ??= type == "RegularExpression" ? null : Fault.Unsupported("the match type " + type);
            RoutePattern compiled = new($@"\A(?:{pattern})\z");
            compiled.Linear(); // As in RE2, a pattern that needs backtracking is refused.
            HasPattern = true;
            return compiled;
        }
        catch (Exception e) when (e is ArgumentException or NotSupportedException)
        {
            Fault ??= Fault.Unsupported("the regular expression " + pattern);
            return null;
        }
    }
}
