using System.Globalization;
using Microsoft.AspNetCore.Http;

namespace Kapell.Network.Ingress;

/// <summary>Sets X-Forwarded-* and X-Real-IP, overwriting any values that the client sent.</summary>
internal static class ForwardedHeaders
{
    public static void Set(HttpContext context, HttpRequestMessage request)
    {
        string? client = context.Connection.RemoteIpAddress?.ToString();
        Set(request, "X-Forwarded-For", client);
        Set(request, "X-Real-IP", client);
        Set(request, "X-Forwarded-Host", context.Request.Headers.Host.ToString());
        Set(request, "X-Forwarded-Proto", context.Request.Scheme);
        Set(request, "X-Forwarded-Port", context.Connection.LocalPort.ToString(CultureInfo.InvariantCulture));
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
