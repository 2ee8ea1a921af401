using System.Collections.Frozen;
using System.Globalization;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Steps;

/// <summary>A request's feature: the port to which the visitor connected at a trusted proxy.</summary>
internal sealed record PublicPort(int Number);

/// <summary>Sets X-Forwarded-* and X-Real-IP, overwriting any values that the client sent.</summary>
internal static class ForwardedHeaders
{
    private static readonly FrozenSet<string> Own = FrozenSet.Create(StringComparer.OrdinalIgnoreCase,
        "Host", "X-Forwarded-For", "X-Real-IP", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Port");

    private static readonly FrozenSet<string> OfTraefik = FrozenSet.Create(StringComparer.OrdinalIgnoreCase,
        "X-Forwarded-For", "X-Real-IP", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Port", "X-Forwarded-Server",
        "X-Forwarded-Uri", "X-Forwarded-Method", "X-Forwarded-Prefix", "X-Forwarded-Tls-Client-Cert", "X-Forwarded-Tls-Client-Cert-Info");

    /// <summary>True for these headers and Host, which are never copied from the client.</summary>
    public static bool AreOwn(string name) => Own.Contains(name);

    /// <summary>Removes the headers that Traefik takes only from trusted proxies, also in their spellings with underscores.</summary>
    public static void RemoveClaims(IHeaderDictionary headers)
    {
        foreach (string name in headers.Keys.Where(static key => OfTraefik.Contains(key.Replace('_', '-'))).ToArray())
        {
            headers.Remove(name);
        }
    }

    public static string PortOf(HttpContext context) =>
        (context.Features.Get<PublicPort>()?.Number ?? context.Connection.LocalPort).ToString(CultureInfo.InvariantCulture);

    public static void Set(HttpContext context, HttpRequestMessage request)
    {
        string? client = context.Connection.RemoteIpAddress?.ToString();
        Set(request, "X-Forwarded-For", client);
        Set(request, "X-Real-IP", client);
        Set(request, "X-Forwarded-Host", context.Request.Headers.Host.ToString());
        Set(request, "X-Forwarded-Proto", context.Request.Scheme);
        Set(request, "X-Forwarded-Port", PortOf(context));
    }

    /// <param name="value">Null only removes the header.</param>
    public static void Set(HttpRequestMessage request, string name, string? value)
    {
        request.Headers.Remove(name);
        if (value is not null)
        {
            request.Headers.TryAddWithoutValidation(name, value);
        }
    }
}
