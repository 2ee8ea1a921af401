using System.Collections.Frozen;
using System.Globalization;
using Microsoft.AspNetCore.Http;

namespace Kapell.Network.Ingress;

/// <summary>Sets X-Forwarded-* and X-Real-IP, overwriting any values that the client sent.</summary>
internal static class ForwardedHeaders
{
    private static readonly FrozenSet<string> Own = FrozenSet.Create(StringComparer.OrdinalIgnoreCase,
        "Host", "X-Forwarded-For", "X-Real-IP", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Port");

    /// <summary>True for these headers and Host, which are never copied from the client.</summary>
    public static bool AreOwn(string name) => Own.Contains(name);

    public static void Set(HttpContext context, HttpRequestMessage request) => Write(context, request, Set);

    public static void Write<T>(HttpContext context, T request, Action<T, string, string?> set)
    {
        string? client = context.Connection.RemoteIpAddress?.ToString();
        set(request, "X-Forwarded-For", client);
        set(request, "X-Real-IP", client);
        set(request, "X-Forwarded-Host", context.Request.Headers.Host.ToString());
        set(request, "X-Forwarded-Proto", context.Request.Scheme);
        set(request, "X-Forwarded-Port", context.Connection.LocalPort.ToString(CultureInfo.InvariantCulture));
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
