using System.Buffers;
using System.Globalization;
using System.Net;
using System.Text;
using Kapell.Base;

namespace Kapell.Transport.Probing;

/// <summary>An HTTP/1.1 request, encoded and redirected as by Go's net/http. Immutable, so a probe encodes it once.</summary>
internal sealed class ProbeRequest
{
    private static readonly SearchValues<char> InToken =
        SearchValues.Create("!#$%&'*+-.^_`|~0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ");

    private static readonly string[] Computed = ["Host", "User-Agent", "Content-Length", "Transfer-Encoding", "Trailer"];
    private static readonly string[] Credentials = ["Authorization", "Www-Authenticate", "Cookie", "Cookie2", "Proxy-Authorization"];
    private readonly (string Name, string Value)[] _headers;
    private readonly byte[] _body;

    /// <param name="headers">An empty User-Agent is left out, and Host replaces the URL's host.</param>
    /// <exception cref="FormatException">The method, the URL or a header cannot be sent.</exception>
    public ProbeRequest(string method, string url, (string Name, string Value)[] headers, byte[] body)
        : this(method, Parse(url), headers, body, referer: null)
    {
    }

    private ProbeRequest(string method, GoUrl url, (string Name, string Value)[] headers, byte[] body, string? referer)
    {
        (Method, Url, Host, _headers, _body) = (method, url, url.Hostname, headers, body);
        Validate();
        Port = url.Port switch
        {
            "" => url.Scheme == "https" ? 443 : 80,
            string text when ushort.TryParse(text, CultureInfo.InvariantCulture, out ushort port) => port,
            string text => throw new FormatException($"address {text}: invalid port"),
        };
        Bytes = Encode(referer);
    }

    public string Method { get; }

    public GoUrl Url { get; }

    public string Host { get; }

    public int Port { get; }

    public byte[] Bytes { get; }

    public static GoUrl Parse(string url) =>
        GoUrl.TryParse(url, out GoUrl? parsed, out string? error) ? parsed : throw new FormatException(error);

    /// <summary>Returns the URL without its password, for messages.</summary>
    public override string ToString() => Url.UserInfo?.Split(':', 2) is [string user, _] ? UrlWith(user + ":***@") : $"{Url}";

    /// <summary>Returns the request that follows a redirect. Credentials go only to the first host and its subdomains.</summary>
    /// <exception cref="FormatException">The location cannot be requested.</exception>
    public ProbeRequest Redirect(int status, GoUrl location, string firstHost)
    {
        GoUrl next = Resolve(location);
        bool isSubdomain = next.Hostname.EndsWith("." + firstHost, StringComparison.Ordinal) && !next.Hostname.AsSpan().ContainsAny(":%");
        bool isTrusted = next.Hostname == firstHost || isSubdomain;
        string[] dropped = isTrusted ? [] : Credentials;
        if (location.Scheme.Length > 0)
        {
            dropped = [.. dropped, "Host"];
        }

        bool repeats = status is 307 or 308;
        bool leavesTls = Url.Scheme == "https" && next.Scheme == "http";
        return new ProbeRequest(repeats || Method == "HEAD" ? Method : "GET", next, [.. Without(dropped)], repeats ? _body : [],
            leavesTls ? null : UrlWith(""));
    }

    private static bool IsToken(string text) => text.Length > 0 && !text.AsSpan().ContainsAnyExcept(InToken);

    private static string QueryOf(GoUrl url) => url.RawQuery.Length > 0 || $"{url}".EndsWith('?') ? "?" + url.RawQuery : "";

    // RFC 3986, 5.2.4.
    private static string WithoutDotSegments(string path)
    {
        List<string> kept = [];
        string[] segments = path.Split('/');
        foreach (string segment in segments)
        {
            if (segment is not ("." or ".."))
            {
                kept.Add(segment);
            }
            else if (segment == ".." && kept.Count > 1)
            {
                kept.RemoveAt(kept.Count - 1);
            }
        }

        return string.Join('/', kept) + (segments[^1] is "." or ".." ? "/" : "");
    }

    private string UrlWith(string user) =>
        Url.UserInfo is null ? $"{Url}" : $"{Url}".Replace($"//{Url.UserInfo}@", "//" + user, StringComparison.Ordinal);

    // RFC 3986, 5.2.2.
    private GoUrl Resolve(GoUrl reference)
    {
        GoUrl origin = reference.Scheme.Length > 0 || reference.Host.Length > 0 ? reference : Url;
        string path = reference.EscapedPath, query = QueryOf(reference);
        if (origin == Url && path.Length == 0)
        {
            path = Url.EscapedPath;
            query = query.Length > 0 ? query : QueryOf(Url);
        }
        else if (origin == Url && !path.StartsWith('/'))
        {
            path = $"{Url.EscapedPath[..Math.Max(0, Url.EscapedPath.LastIndexOf('/'))]}/{path}";
        }

        string scheme = reference.Scheme.Length > 0 ? reference.Scheme : Url.Scheme;
        string user = origin.UserInfo is null ? "" : origin.UserInfo + "@";
        return Parse($"{scheme}://{user}{origin.Host.Replace("%", "%25", StringComparison.Ordinal)}{WithoutDotSegments(path)}{query}");
    }

    private IEnumerable<(string Name, string Value)> Without(string[] names) =>
        _headers.Where(header => !names.Contains(header.Name, StringComparer.OrdinalIgnoreCase));

    /// <returns>The first value; null if it is missing or empty.</returns>
    private string? Header(string name) =>
        Array.Find(_headers, h => h.Name.Equals(name, StringComparison.OrdinalIgnoreCase)).Value is { Length: > 0 } value ? value : null;

    private void Validate()
    {
        if (Url.Scheme is not ("http" or "https"))
        {
            throw new FormatException($"unsupported protocol scheme {GoQuote.Of(Url.Scheme)}");
        }

        if (Url.Host.Length == 0)
        {
            throw new FormatException("http: no Host in request URL");
        }

        if (!IsToken(Method))
        {
            throw new FormatException($"net/http: invalid method {GoQuote.Of(Method)}");
        }

        foreach ((string name, string value) in _headers)
        {
            if (!IsToken(name) || value.Any(static c => c is (< ' ' and not '\t') or '\x7f'))
            {
                throw new FormatException($"net/http: invalid header field {GoQuote.Of(name)}");
            }
        }
    }

    private byte[] Encode(string? referer)
    {
        StringBuilder head = new($"{Method} {(Url.EscapedPath.Length > 0 ? Url.EscapedPath : "/")}{QueryOf(Url)} HTTP/1.1\r\n");
        void Add(string name, string? value)
        {
            if (value is not null)
            {
                head.Append(name).Append(": ").Append(value.Trim(' ', '\t')).Append("\r\n");
            }
        }

        Add("Host", Header("Host") ?? Url.Host.TrimEnd(':'));
        Add("User-Agent", Header("User-Agent"));
        Add("Content-Length", _body.Length > 0 || Method is "POST" or "PUT" or "PATCH" ? $"{_body.Length}" : null);
        foreach ((string name, string value) in Without(Computed))
        {
            Add(name, value);
        }

        if (Url.UserInfo is { } user && Header("Authorization") is null)
        {
            byte[] escaped = Encoding.UTF8.GetBytes((user.Contains(':') ? user : user + ":").Replace("+", "%2B", StringComparison.Ordinal));
            Add("Authorization", "Basic " + Convert.ToBase64String(WebUtility.UrlDecodeToBytes(escaped, 0, escaped.Length)));
        }

        Add("Referer", Header("Referer") is null ? referer : null);
        Add("Connection", Header("Connection") == "close" ? null : "close");
        return [.. Encoding.UTF8.GetBytes($"{head}\r\n"), .. _body];
    }
}
