using System.Net;
using System.Net.Http.Headers;
using System.Text;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Transport.Relays;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Primitives;

namespace Kapell.ApiServer.Subresources;

/// <summary>Turns a client's request into one for a kubelet, a pod or an aggregated API server, and passes the response back.</summary>
internal static class ForwardedMessages
{
    // Hop-by-hop headers (RFC 9110 §7.6.1), and those that each hop sets anew. The caller's credentials were removed earlier.
    private static readonly string[] NotForwarded =
    [
        "Connection", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization", "Proxy-Connection", "TE", "Trailer", "Transfer-Encoding",
        "Upgrade", "Host", "Content-Length",
    ];

    // The backend must get the path that was authorized, so dot segments and escapes are not resolved.
    private static readonly UriCreationOptions Verbatim = new() { DangerousDisablePathAndQueryCanonicalization = true };

    public static bool AsksForUpgrade(HttpContext context) => context.Features.Get<IHttpUpgradeFeature>() is { IsUpgradableRequest: true };

    /// <summary>True for the errors of a backend that cannot be reached, or does not speak HTTP.</summary>
    public static bool IsUnreachable(Exception e) =>
        e is HttpRequestException or IOException or OperationCanceledException { InnerException: TimeoutException };

    /// <summary>The URL for <see cref="KubeletTransport.SendAsync"/>, which adds TLS itself.</summary>
    public static Uri UrlOf(ProxyTarget target, string pathAndQuery)
    {
        StringBuilder url = new($"http://{target.Authority}");
        foreach (Rune rune in pathAndQuery.EnumerateRunes())
        {
            url.Append(rune.Value is > ' ' and <= '~' ? rune.ToString() : Uri.EscapeDataString(rune.ToString()));
        }

        return new Uri(url.ToString(), Verbatim);
    }

    /// <summary>The client's method, end-to-end headers and body, and its wish to upgrade.</summary>
    public static HttpRequestMessage RequestOf(HttpContext context, ProxyTarget target, string pathAndQuery)
    {
        HttpRequest client = context.Request;
        HttpRequestMessage request = new(new HttpMethod(client.Method), UrlOf(target, pathAndQuery));
        if (AsksForUpgrade(context))
        {
            SetHeader(request, "Connection", "Upgrade");
            SetHeader(request, "Upgrade", client.Headers.Upgrade);
        }
        else if (RequestBodies.IsSent(client))
        {
            request.Content = new StreamContent(client.Body) { Headers = { ContentLength = client.ContentLength } };
        }

        HashSet<string> dropped = HopByHop(client.Headers.Connection.ToString());
        foreach ((string name, StringValues values) in client.Headers.Where(h => !dropped.Contains(h.Key)))
        {
            SetHeader(request, name, values);
        }

        return request;
    }

    /// <summary>Sets a header with one line for each value. Values are sent as UTF-8, unchanged, or refused.</summary>
    /// <exception cref="StatusException">503: a value would begin another line, or is not valid Unicode.</exception>
    public static void SetHeader(HttpRequestMessage request, string name, StringValues values)
    {
        if (!values.All(static value => IsFieldValue(value ?? "")))
        {
            throw new StatusException(
                Status.ServiceUnavailable($"error trying to reach service: invalid header field value for \"{name}\""));
        }

        if (request.Headers.NonValidated.Contains(name))
        {
            request.Headers.Remove(name);
        }

        string lines = string.Join(HeaderLines.Separator, values.ToArray());
        if (!request.Headers.TryAddWithoutValidation(name, lines))
        {
            request.Content?.Headers.TryAddWithoutValidation(name, lines);
        }
    }

    /// <summary>Gives the client's response the backend's status and end-to-end headers.</summary>
    /// <exception cref="IOException">The backend has switched protocols unasked.</exception>
    public static void CopyHead(HttpResponseMessage response, HttpContext context)
    {
        response.Headers.NonValidated.TryGetValues("Connection", out HeaderStringValues options);
        HashSet<string> dropped = HopByHop(options.ToString());
        dropped.Add("Audit-Id"); // a backend must not choose the ID of the audit event
        if (response.StatusCode == HttpStatusCode.SwitchingProtocols)
        {
            if (!AsksForUpgrade(context))
            {
                throw new IOException("the backend switched protocols, but the client did not ask for an upgrade");
            }

            dropped.Remove("Upgrade");
        }

        context.Response.StatusCode = (int)response.StatusCode;
        foreach ((string name, HeaderStringValues values) in response.Headers.NonValidated.Concat(response.Content.Headers.NonValidated))
        {
            if (!dropped.Contains(name))
            {
                context.Response.Headers[name] = values.ToArray();
            }
        }
    }

    /// <summary>Streams the backend's body to the client. After an upgrade, relays both directions until one ends, as upstream.</summary>
    public static async Task CopyBodyAsync(HttpResponseMessage response, HttpContext context, TimeProvider time,
        CancellationToken cancellation)
    {
        await using Stream back = await response.Content.ReadAsStreamAsync(cancellation);
        if (response.StatusCode == HttpStatusCode.SwitchingProtocols)
        {
            await using Stream front = await context.Features.GetRequiredFeature<IHttpUpgradeFeature>().UpgradeAsync();
            await ByteRelay.RunAsync(front, back, TimeSpan.Zero, time, cancellation);
            return;
        }

        // These statuses, and Transfer-Encoding, override Content-Length (RFC 9112 §6.3).
        bool hasLength = response.StatusCode is not (HttpStatusCode.NoContent or HttpStatusCode.NotModified)
            && response.Headers.TransferEncodingChunked != true;
        context.Response.ContentLength = hasLength ? response.Content.Headers.ContentLength : null;
        await context.Response.StartAsync(cancellation);
        await context.Response.Body.FlushAsync(cancellation); // the client of a watch waits for the head
        await ByteRelay.CopyAsync(back, context.Response.Body, cancellation);
    }

    private static HashSet<string> HopByHop(string connection) =>
        new([.. NotForwarded, .. connection.Split(',', StringSplitOptions.TrimEntries)], StringComparer.OrdinalIgnoreCase);

    private static bool IsFieldValue(string value)
    {
        bool hasControls = value.Any(static c => (char.IsControl(c) && c != '\t') || c == HeaderLines.Separator);
        bool isUnicode = Ascii.IsValid(value) || Encoding.UTF8.GetString(Encoding.UTF8.GetBytes(value)) == value;
        return isUnicode && !hasControls;
    }
}
