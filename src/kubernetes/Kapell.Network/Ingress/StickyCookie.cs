using System.Net;
using System.Security.Cryptography;
using System.Text;
using Microsoft.AspNetCore.Http;

namespace Kapell.Network.Ingress;

/// <summary>Session affinity: a cookie names the client's endpoint, by a hash that every server computes alike.</summary>
/// <param name="MaxAge">The cookie's lifetime in seconds; null for the browser's session.</param>
internal sealed record StickyCookie(string Name, string Path, string? SameSite, string? MaxAge)
{
    /// <returns>The index of the endpoint that the request's cookie names; -1 if there is none.</returns>
    public int Find(HttpRequest request, IReadOnlyList<EndPoint> endpoints) => request.Cookies[Name] is not { } value ? -1
        : endpoints.Index().FirstOrDefault(e => ValueOf(e.Item) == value, (-1, null!)).Item1;

    public string SetCookie(EndPoint endpoint, bool isHttps) => $"{Name}={ValueOf(endpoint)}; Path={Path}; HttpOnly"
        + (MaxAge is null ? "" : "; Max-Age=" + MaxAge) + (SameSite is null ? "" : "; SameSite=" + SameSite) + (isHttps ? "; Secure" : "");

    private static string ValueOf(EndPoint endpoint) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(endpoint.ToString()!)), 0, 12);
}
