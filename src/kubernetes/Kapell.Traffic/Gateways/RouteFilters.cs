using System.Text;
using System.Text.Json;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Gateways;

/// <summary>The filters of a rule, followed by those of one of its backends.</summary>
internal sealed class RouteFilters
{
    private readonly JsonElement _redirect;
    private string? _fullPath, _prefix;

    public RouteFilters(IEnumerable<JsonElement> filters)
    {
        foreach (JsonElement filter in filters)
        {
            string type = filter.Text("type");
            JsonElement settings = filter.Get(type switch
            {
                "URLRewrite" => "urlRewrite",
                "CORS" => "cors",
                [var first, .. var rest] => char.ToLowerInvariant(first) + rest,
                _ => "",
            });
            switch (settings.ValueKind == JsonValueKind.Object ? type : "")
            {
                case "RequestHeaderModifier":
                    ReadChanges(settings, RequestHeaders);
                    break;
                case "ResponseHeaderModifier":
                    ReadChanges(settings, ResponseHeaders);
                    break;
                case "RequestRedirect":
                    _redirect = settings;
                    ReadTarget(settings, "scheme", "hostname", "path", "port", "statusCode");
                    break;
                case "URLRewrite":
                    ReadTarget(settings, "hostname", "path");
                    RequestHeaders.AddRange(settings.Has("hostname") ? [new("Host", settings.Text("hostname"), Appends: false)] : []);
                    break;
                case "RequestMirror":
                    Fault ??= Fault.OfFields(settings, "backendRef", "percent", "fraction");
                    JsonElement fraction = settings.Get("fraction");
                    Mirrors.Add((settings.Get("backendRef"),
                        fraction.Long("numerator", settings.Long("percent", 100)) / (double)fraction.Long("denominator", 100)));
                    break;
                case "CORS":
                    Fault ??= Fault.OfFields(settings,
                        "allowOrigins", "allowCredentials", "allowMethods", "allowHeaders", "exposeHeaders", "maxAge");
                    Cors = new RouteCors(settings);
                    break;
                default:
                    Fault ??= Fault.Unsupported("the filter " + type);
                    break;
            }
        }

        Fault ??= RequestHeaders.Concat(ResponseHeaders).Where(static c => !c.IsSafe)
            .Select(static c => Fault.Unsupported("this change of the header " + c.Name)).FirstOrDefault();
    }

    public List<HeaderChange> RequestHeaders { get; } = [];

    public List<HeaderChange> ResponseHeaders { get; } = [];

    /// <summary>The backends that get copies of requests, each with its share from 0 to 1.</summary>
    public List<(JsonElement Reference, double Share)> Mirrors { get; } = [];

    public RouteCors? Cors { get; }

    public bool ChangesPath => (_fullPath ?? _prefix) is not null;

    /// <summary>The status code of the redirect; 0 if there is none.</summary>
    public int RedirectCode => _redirect.ValueKind == JsonValueKind.Object ? (int)_redirect.Long("statusCode", 302) : 0;

    public Fault? Fault { get; private set; }

    /// <summary>Returns the path for the backend or the redirect, if <see cref="ChangesPath"/>.</summary>
    /// <param name="rest">The request's path after the matched prefix, with its escapes.</param>
    public string Rewrite(string rest) => (_fullPath ?? _prefix + rest) is { Length: > 0 } path ? path : "/";

    /// <summary>Returns the URL of the redirect. A scheme without a port implies its default port.</summary>
    public string Location(HttpContext context, string pathAndQuery)
    {
        string scheme = GatewayInput.Text(_redirect, "scheme", context.Request.Scheme);
        int usual = scheme == "https" ? 443 : 80;
        long port = _redirect.Long("port", _redirect.Has("scheme") ? usual : context.Connection.LocalPort);
        string host = GatewayInput.Text(_redirect, "hostname", context.Request.Host.Host);
        return $"{scheme}://{host}{(port == usual ? "" : $":{port}")}{pathAndQuery}";
    }

    private void ReadChanges(JsonElement modifier, List<HeaderChange> changes)
    {
        // Headers are written as Latin-1, one byte for each character.
        static HeaderChange Of(JsonElement header, bool appends) =>
            new(header.Text("name"), Encoding.Latin1.GetString(Encoding.UTF8.GetBytes(header.Text("value"))), appends);
        Fault ??= Fault.OfFields(modifier, "set", "add", "remove");
        changes.AddRange(modifier.Items("remove").Select(static name => new HeaderChange(name.ToString(), null, Appends: false)));
        changes.AddRange(modifier.Items("set").Select(static h => Of(h, appends: false)));
        changes.AddRange(modifier.Items("add").Select(static h => Of(h, appends: true)));
    }

    private void ReadTarget(JsonElement filter, params string[] fields)
    {
        static string Escaped(string path) => new PathString(path is "" or ['/', ..] ? path : "/" + path).ToUriComponent();
        Fault ??= Fault.OfFields(filter, fields);
        JsonElement path = filter.Get("path");
        switch (path.Text("type"))
        {
            case "ReplaceFullPath":
                (_fullPath, _prefix) = (Escaped(path.Text("replaceFullPath")), null);
                break;
            case "ReplacePrefixMatch":
                (_fullPath, _prefix) = (null, Escaped(path.Text("replacePrefixMatch")).TrimEnd('/'));
                break;
            case var other when filter.Has("path"):
                Fault ??= Fault.Unsupported("the path modifier " + other);
                break;
        }
    }
}
