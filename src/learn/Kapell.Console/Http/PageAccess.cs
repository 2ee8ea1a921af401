using System.Net;
using System.Security.Cryptography;
using System.Text;
using Microsoft.AspNetCore.Http;

namespace Kapell.WebConsole.Http;

/// <summary>
/// Admits only the browser that opens the link with the one-time token. The token is exchanged for a SameSite session cookie.
/// </summary>
internal sealed class PageAccess
{
    private const int SecretBytes = 16;
    private readonly byte[] _session = Encoding.ASCII.GetBytes(RandomNumberGenerator.GetHexString(2 * SecretBytes, lowercase: true));
    private byte[]? _token; // null once redeemed

    public PageAccess()
    {
        Token = RandomNumberGenerator.GetHexString(2 * SecretBytes, lowercase: true);
        _token = Encoding.ASCII.GetBytes(Token);
    }

    /// <summary>The one-time token for the page's link.</summary>
    public string Token { get; }

    /// <summary>
    /// True if the Host header names loopback, which defeats DNS rebinding. Any port is accepted, because an SSH tunnel may use a different
    /// one.
    /// </summary>
    public static bool IsLoopback(HostString host) =>
        host.Host == "localhost" || (IPAddress.TryParse(host.Host.Trim('[', ']'), out IPAddress? address) && IPAddress.IsLoopback(address));

    /// <summary>The CSRF check: true if the Origin header matches the host, or for a GET without an Origin.</summary>
    public static bool IsSameSite(HttpRequest request) =>
        request.Headers.Origin.Count == 0
            ? HttpMethods.IsGet(request.Method)
            : Uri.TryCreate(request.Headers.Origin[0], UriKind.Absolute, out Uri? origin) && origin.Authority == request.Host.Value;

    /// <summary>Checks and consumes the one-time token. Returns false if it is wrong or already used.</summary>
    public bool Redeem(string token)
    {
        byte[]? expected = Volatile.Read(ref _token);
        return expected is not null && CryptographicOperations.FixedTimeEquals(expected, Encoding.UTF8.GetBytes(token))
            && Interlocked.CompareExchange(ref _token, null, expected) == expected;
    }

    public bool HasSession(HttpRequest request) =>
        request.Cookies[CookieName(request)] is { } cookie
            && CryptographicOperations.FixedTimeEquals(_session, Encoding.UTF8.GetBytes(cookie));

    public void StartSession(HttpContext context) => context.Response.Cookies.Append(CookieName(context.Request),
        Encoding.ASCII.GetString(_session), new CookieOptions { HttpOnly = true, SameSite = SameSiteMode.Strict, Path = "/" });

    /// <summary>Names the cookie after the port, because browsers share cookies between all ports of a host.</summary>
    private static string CookieName(HttpRequest request) => $"kapell-{request.HttpContext.Connection.LocalPort}";
}
