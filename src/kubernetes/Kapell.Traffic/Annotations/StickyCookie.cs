using System.Net;
using System.Security.Cryptography;
using System.Text;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Annotations;

/// <summary>Session affinity: a cookie names the client's endpoint, by a hash that every server computes alike.</summary>
internal sealed record StickyCookie(string Name)
{
    public const string UsualName = "INGRESSCOOKIE";

    public string? Path { get; init; }

    public string? Domain { get; init; }

    public string? SameSite { get; init; }

    /// <summary>True to mark the cookie as secure also over plain HTTP.</summary>
    public bool IsSecure { get; init; }

    /// <summary>The cookie's lifetime in seconds; null for the browser's session.</summary>
    public int? MaxAge { get; init; }

    /// <returns>The index of the endpoint that the request's cookie names; -1 if there is none.</returns>
    public int Find(HttpRequest request, IReadOnlyList<EndPoint> endpoints) => request.Cookies[Name] is not { } value ? -1
        : endpoints.Index().FirstOrDefault(e => ValueOf(e.Item) == value, (-1, null!)).Item1;

    public string SetCookie(EndPoint endpoint, bool isHttps)
    {
        string?[] parts =
        [
            $"{Name}={ValueOf(endpoint)}", $"Path={Path ?? "/"}", "HttpOnly",
            MaxAge is null ? null : $"Max-Age={MaxAge}",
            Domain is null ? null : $"Domain={Domain}",
            SameSite is null ? null : $"SameSite={SameSite}",
            isHttps || IsSecure ? "Secure" : null,
        ];
        return string.Join("; ", parts.OfType<string>());
    }

    private static string ValueOf(EndPoint endpoint) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(endpoint.ToString()!)), 0, 12);
}
