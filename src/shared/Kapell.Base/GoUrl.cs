using System.Buffers;
using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Net;
using System.Text;

namespace Kapell.Base;

/// <summary>A URL as Go's net/url parses it. Unlike <see cref="Uri"/>, it keeps default ports, dot segments and the host's case.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class GoUrl
{
    private const string Alphanumeric = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
    private static readonly SearchValues<char> InScheme = SearchValues.Create(Alphanumeric + "+-.");
    private static readonly SearchValues<char> InUser = SearchValues.Create(Alphanumeric + "-._~!$&'()*+,;=:@%");
    private static readonly SearchValues<char> InHost = SearchValues.Create(Alphanumeric + "-._~!$&'()*+,;=:[]<>\"%");
    private static readonly SearchValues<char> InPath = SearchValues.Create(Alphanumeric + "-._~$&+,;=:@/");
    private static readonly SearchValues<char> InEscapedPath = SearchValues.Create(Alphanumeric + "-._~$&+,;=:@/!'()*[]%");
    private string _rawPath = "";
    private string _rawAuthority = "";
    private string _rawTail = "";

    private GoUrl()
    {
    }

    /// <summary>The scheme in lower case; empty in a relative reference.</summary>
    public string Scheme { get; private set; } = "";

    /// <summary>The text after a scheme that no slash follows, as in <c>mailto:a@example.com</c>.</summary>
    public string Opaque { get; private set; } = "";

    /// <summary>The user and password as written; null if the URL has no <c>@</c> before its host.</summary>
    public string? UserInfo { get; private set; }

    /// <summary>The host with its port, if one is written.</summary>
    public string Host { get; private set; } = "";

    /// <summary>The host without its port and without the brackets of an IPv6 address.</summary>
    public string Hostname => Host[..PortStart] is ['[', .. var address, ']'] ? address : Host[..PortStart];

    /// <summary>The port as written; empty if there is none.</summary>
    public string Port => Host[PortStart..].TrimStart(':');

    /// <summary>The path, percent-decoded.</summary>
    public string Path => Decode(_rawPath);

    /// <summary>The path as written if that is a valid encoding, otherwise encoded anew.</summary>
    public string EscapedPath => _rawPath.AsSpan().ContainsAnyExcept(InEscapedPath)
        ? string.Concat(DecodeBytes(_rawPath).Select(static b => InPath.Contains((char)b) ? $"{(char)b}" : $"%{b:X2}"))
        : _rawPath;

    /// <summary>The query as written, without its question mark.</summary>
    public string RawQuery { get; private set; } = "";

    /// <summary>The fragment, percent-decoded.</summary>
    public string Fragment { get; private set; } = "";

    private int PortStart => Host.LastIndexOf(':') is int colon and >= 0 && IsPort(Host[colon..]) ? colon : Host.Length;

    /// <summary>Parses an absolute URL or a relative reference, as url.Parse does.</summary>
    public static bool TryParse(string text, [NotNullWhen(true)] out GoUrl? url, [NotNullWhen(false)] out string? error) =>
        TryParse(text, isRequest: false, out url, out error);

    /// <summary>Parses an absolute URL or an absolute path, as url.ParseRequestURI does. A <c>#</c> starts no fragment here.</summary>
    public static bool TryParseRequestUri(string text, [NotNullWhen(true)] out GoUrl? url, [NotNullWhen(false)] out string? error) =>
        TryParse(text, isRequest: true, out url, out error);

    /// <summary>Decodes the query's parameters. A parameter with a semicolon or a broken escape is left out.</summary>
    public ILookup<string, string> Query() => RawQuery.Replace('+', ' ').Split('&', StringSplitOptions.RemoveEmptyEntries)
        .Where(static pair => !pair.Contains(';') && EscapeFault(pair) is null)
        .Select(static pair => Cut(pair, '='))
        .ToLookup(static pair => Decode(pair.Before), static pair => Decode(pair.After), StringComparer.Ordinal);

    /// <summary>Returns the URL with its scheme in lower case and its path escaped. The other parts stay as written.</summary>
    public override string ToString() => (Scheme.Length > 0 ? Scheme + ":" : "") + Opaque + _rawAuthority + EscapedPath + _rawTail;

    private static bool TryParse(string text, bool isRequest, out GoUrl? url, out string? error)
    {
        (string main, string fragment) = isRequest ? (text, "") : Cut(text, '#');
        url = new GoUrl();
        if ((url.Read(main, isRequest) ?? EscapeFault(fragment)) is { } fault)
        {
            (url, error) = (null, $"parse {GoQuote.Of(text)}: {fault}");
            return false;
        }

        url.Fragment = Decode(fragment);
        url._rawTail += fragment.Length > 0 ? "#" + fragment : "";
        error = null;
        return true;
    }

    /// <returns>The reason why the text is no URL; null if it is one.</returns>
    private string? Read(string text, bool isRequest)
    {
        if (text.Any(static c => c is < ' ' or '\x7f'))
        {
            return "net/url: invalid control character in URL";
        }

        if (text.StartsWith(':'))
        {
            return "missing protocol scheme";
        }

        int end = text.AsSpan().IndexOfAnyExcept(InScheme);
        bool hasScheme = end > 0 && text[end] == ':' && char.IsAsciiLetter(text[0]);
        if (hasScheme)
        {
            Scheme = text[..end].ToLowerInvariant();
            text = text[(end + 1)..];
        }

        (string rest, RawQuery) = Cut(text, '?');
        _rawTail = text[rest.Length..];
        if (hasScheme && !rest.StartsWith('/'))
        {
            Opaque = rest;
            return null;
        }

        if (isRequest && !rest.StartsWith('/') && text != "*")
        {
            return text.Length == 0 ? "empty url" : "invalid URI for request";
        }

        if (Cut(rest, '/').Before.Contains(':'))
        {
            return "first path segment in URL cannot contain colon";
        }

        bool hasAuthority = rest is ['/', '/', ..] && (hasScheme || (!isRequest && rest is not [_, _, '/', ..]));
        _rawAuthority = hasAuthority ? "//" + Cut(rest[2..], '/').Before : "";
        _rawPath = rest[_rawAuthority.Length..];
        return ReadAuthority(_rawAuthority.TrimStart('/')) ?? EscapeFault(_rawPath);
    }

    private string? ReadAuthority(string authority)
    {
        int at = authority.LastIndexOf('@');
        UserInfo = at < 0 ? null : authority[..at];
        return ReadHost(authority[(at + 1)..])
            ?? (UserInfo.AsSpan().ContainsAnyExcept(InUser) ? "net/url: invalid userinfo" : EscapeFault(UserInfo ?? ""));
    }

    private string? ReadHost(string host)
    {
        host = host[Math.Max(0, host.LastIndexOf('['))..];
        bool isLiteral = host.StartsWith('[');
        if (isLiteral && !host.Contains(']'))
        {
            return "missing ']' in host";
        }

        int port = isLiteral ? host.LastIndexOf(']') + 1 : host.LastIndexOf(':');
        if (port >= 0 && port < host.Length && !IsPort(host[port..]))
        {
            return $"invalid port {GoQuote.Of(host[port..])} after host";
        }

        if (EscapeFault(host) is { } fault)
        {
            return fault;
        }

        for (int i = 0; i < host.Length; i++)
        {
            if (char.IsAscii(host[i]) && !InHost.Contains(host[i]))
            {
                return $"invalid character {GoQuote.Of(host[i..(i + 1)])} in host name";
            }

            // Only bytes outside ASCII may be escaped in a host, and the percent sign before an IPv6 zone.
            if (host[i] == '%' && host[i + 1] < '8' && host[i..(i + 3)] != "%25")
            {
                return $"invalid URL escape {GoQuote.Of(host[i..(i + 3)])}";
            }
        }

        Host = Decode(host);
        string address = Cut(Hostname, '%').Before;
        bool isIPv6 = address.Contains(':') && IPAddress.TryParse(address, out _) && !Hostname.EndsWith('%');
        return isLiteral && !isIPv6 ? "invalid IP-literal" : null;
    }

    private static bool IsPort(string text) => text.StartsWith(':') && !text.AsSpan(1).ContainsAnyExceptInRange('0', '9');

    private static (string Before, string After) Cut(string text, char separator) =>
        text.IndexOf(separator) is int at and >= 0 ? (text[..at], text[(at + 1)..]) : (text, "");

    private static string? EscapeFault(string text)
    {
        for (int i = text.IndexOf('%'); i >= 0; i = text.IndexOf('%', i + 1))
        {
            if (i + 2 >= text.Length || !char.IsAsciiHexDigit(text[i + 1]) || !char.IsAsciiHexDigit(text[i + 2]))
            {
                return $"invalid URL escape {GoQuote.Of(text[i..Math.Min(text.Length, i + 3)])}";
            }
        }

        return null;
    }

    private static string Decode(string text) => Encoding.UTF8.GetString(DecodeBytes(text));

    private static byte[] DecodeBytes(string text)
    {
        byte[] bytes = Encoding.UTF8.GetBytes(text);
        int count = 0;
        for (int i = 0; i < bytes.Length; i++)
        {
            byte next = bytes[i];
            if (next == '%')
            {
                next = byte.Parse(bytes.AsSpan(i + 1, 2), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture);
                i += 2;
            }

            bytes[count++] = next;
        }

        return bytes[..count];
    }
}
