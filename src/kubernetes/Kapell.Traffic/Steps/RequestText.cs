using System.Net.Http.Headers;
using System.Text;
using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Steps;

/// <summary>A header's value or a URL, in which nginx's variables such as <c>$host</c> stand for parts of the request.</summary>
internal sealed partial class RequestText
{
    private const string HeaderPrefix = "http_", AdmissionPrefix = "upstream_http_";
    private const int PartsMax = 129;
    private readonly Func<Visit, string>[] _parts;

    private RequestText(Func<Visit, string>[] parts) => _parts = parts;

    public static RequestText Empty { get; } = Literal("");

    public static RequestText Literal(string text)
    {
        string value = AsHeaderValue(text);
        return new RequestText([_ => value]);
    }

    /// <param name="defined">More variables, by name.</param>
    /// <exception cref="FormatException">A variable is not supported.</exception>
    public static RequestText Parse(string text, IReadOnlyDictionary<string, RequestText>? defined = null)
    {
        // The split alternates between literal text and the names of variables.
        List<Func<Visit, string>> parts = [];
        foreach ((int index, string piece) in Variable().Split(text).Index().Where(static p => p.Item.Length > 0))
        {
            RequestText? known = index % 2 == 0 ? Literal(piece) : defined?.GetValueOrDefault(piece);
            parts.Add(known is null ? ReaderOf(piece) : known.Expand);
        }

        if (parts.Count > PartsMax)
        {
            throw new FormatException($"a value may have at most {PartsMax / 2} variables");
        }

        return new RequestText([.. parts]);
    }

    /// <summary>Parses <c>$upstream_http_NAME</c>, a header of the authentication server's answer.</summary>
    /// <exception cref="FormatException">The text is something else.</exception>
    public static RequestText OfAdmission(string text)
    {
        if (Variable().Split(text) is not ["", var name, ""] || !name.StartsWith(AdmissionPrefix, StringComparison.Ordinal))
        {
            throw new FormatException($"only ${AdmissionPrefix}NAME can be taken from the authentication server's answer");
        }

        string header = name[AdmissionPrefix.Length..].Replace('_', '-');
        return new RequestText(
            [v => v.Admission is { } all && all.NonValidated.TryGetValues(header, out HeaderStringValues values) ? values.ToString() : ""]);
    }

    /// <exception cref="FormatException">The text is no HTTP URL of printable ASCII, or a variable is not supported.</exception>
    public static RequestText ParseUrl(string text, IReadOnlyDictionary<string, RequestText>? defined = null)
    {
        string example = Variable().Replace(text, static v => v.Groups["name"].Value switch
        {
            "scheme" or "pass_access_scheme" => "https",
            "request_uri" or "uri" => "/",
            "server_port" => "1",
            _ => "a",
        });
        bool isUrl = Uri.TryCreate(example, UriKind.Absolute, out Uri? url) && url.Scheme is "http" or "https";
        if (!isUrl || text.AsSpan().ContainsAnyExceptInRange('!', '~'))
        {
            throw new FormatException("must be an HTTP URL");
        }

        return Parse(text, defined);
    }

    public static IEnumerable<string> VariablesIn(string text) => Variable().Matches(text).Select(static v => v.Groups["name"].Value);

    /// <summary>Returns one character for each byte of UTF-8, as the ingress keeps headers, and blanks for control characters.</summary>
    public static string AsHeaderValue(string text) =>
        string.Concat(Encoding.UTF8.GetBytes(text).Select(static b => b is < 0x20 or 0x7f ? ' ' : (char)b));

    /// <exception cref="RouteLimitException">See <see cref="Visit.Keep"/>.</exception>
    public string Expand(Visit visit) =>
        _parts is [var only] ? visit.Keep(only(visit)) : string.Concat(_parts.Select(part => visit.Keep(part(visit))));

    // No reader decodes an escape, so a client cannot put a line break into a header.
    private static Func<Visit, string> ReaderOf(string name) => name switch
    {
        "scheme" or "pass_access_scheme" => static v => v.Request.Scheme,
        "host" or "server_name" => static v => new HostString(v.Request.Host.Host).ToUriComponent(),
        "http_host" or "best_http_host" => static v => v.Request.Host.ToUriComponent(),
        "server_port" or "pass_port" => static v => ForwardedHeaders.PortOf(v.Context),
        "request_uri" => static v => SentTarget.Of(v.Context).ToString(),
        "escaped_request_uri" => static v => Uri.EscapeDataString(SentTarget.Of(v.Context).ToString()),
        "uri" => static v => v.Request.Path.ToUriComponent(),
        "args" or "query_string" => static v => SentTarget.Of(v.Context).Query.TrimStart('?'),
        "is_args" => static v => SentTarget.Of(v.Context).Query.Length > 1 ? "?" : "",
        "request_method" => static v => v.Request.Method,
        "remote_addr" or "proxy_add_x_forwarded_for" => static v => v.Client?.ToString() ?? "",
        "req_id" or "request_id" => static v => v.Id,
        "http_authorization" => static v => v.Authorization,
        _ when name.StartsWith(HeaderPrefix, StringComparison.Ordinal) =>
            v => v.Request.Headers[name[HeaderPrefix.Length..].Replace('_', '-')].ToString(),
        _ => throw new FormatException($"the variable ${name} is not supported"),
    };

    [GeneratedRegex(@"\$(?:\{(?<name>\w+)\}|(?<name>\w+))")]
    private static partial Regex Variable();
}
