using System.Buffers;
using System.Net.Sockets;
using System.Text;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.ApiServer.Subresources;

/// <summary>Forwards one request to a back end: streamed both ways, or as a raw byte tunnel when the client asks to upgrade.</summary>
internal sealed class ProxyRequest(KubeletTransport transport, TimeProvider time)
{
    private const int ErrorBytesMax = 50_000;

    // Hop-by-hop headers (RFC 9110 §7.6.1). The caller's credentials were removed earlier.
    private static readonly HashSet<string> NotForwarded = new(StringComparer.OrdinalIgnoreCase)
    {
        "Connection", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization", "Proxy-Connection", "TE", "Trailer", "Transfer-Encoding",
        "Upgrade", "Host", "Content-Length",
    };

    // A backend's CORS headers are removed, because they would grant access to the API server's origin.
    // Kubernetes: apimachinery/pkg/util/proxy corsRemovingTransport
    private static readonly HashSet<string> OfOtherOrigins = new(StringComparer.OrdinalIgnoreCase)
    {
        "Access-Control-Allow-Credentials", "Access-Control-Allow-Headers", "Access-Control-Allow-Methods", "Access-Control-Allow-Origin",
    };

    /// <param name="pathAndQuery">The escaped path and query, beginning with a slash.</param>
    /// <param name="links">
    /// The link rewriter for the proxy subresources, which pass every response on. Null for logs and exec, where a status of 300 or more
    /// becomes a Status error.
    /// </param>
    public async Task ForwardAsync(
        HttpContext context, ProxyTarget target, string pathAndQuery, GroupResource resource, string name, ProxiedLinks? links,
        CancellationToken cancellation)
    {
        try
        {
            if (context.Features.Get<IHttpUpgradeFeature>() is { IsUpgradableRequest: true } upgrade)
            {
                await TunnelAsync(context, upgrade, target, pathAndQuery, cancellation);
                return;
            }

            await StreamAsync(context, target, pathAndQuery, resource, name, links, cancellation);
        }
        catch (Exception e) when (!context.Response.HasStarted && IsUnreachable(e) && !cancellation.IsCancellationRequested)
        {
            throw new StatusException(
                links is null ? Status.InternalError(Unreachable(target, e)) : Status.ServiceUnavailable(Unreachable(target, e)));
        }
    }

    /// <summary>Streams a kubelet's log response to the client as WebSocket messages.</summary>
    public async Task ForwardLogAsync(HttpContext context, ProxyTarget target, string pathAndQuery, GroupResource resource, string name,
        CancellationToken cancellation)
    {
        using HttpRequestMessage request = new(HttpMethod.Get, $"http://{target.Authority}{pathAndQuery}");
        HttpResponseMessage response;
        try
        {
            response = await transport.SendAsync(request, target, cancellation);
        }
        catch (Exception e) when (IsUnreachable(e) && !cancellation.IsCancellationRequested)
        {
            throw new StatusException(Status.InternalError(Unreachable(target, e)));
        }

        using (response)
        {
            await DemandSuccessAsync(response, resource, name, cancellation);
            await using Stream log = await response.Content.ReadAsStreamAsync(cancellation);
            await LogOverWebSocket.SendAsync(context, log, time, cancellation);
        }
    }

    private static string Unreachable(ProxyTarget target, Exception e) =>
        $"error dialing backend: dial tcp {target.Authority}: {(e.InnerException ?? e).Message}";

    private static async Task DemandSuccessAsync(HttpResponseMessage response, GroupResource resource, string name,
        CancellationToken cancellation)
    {
        if ((int)response.StatusCode is < 200 or > 206)
        {
            throw new StatusException(
                ErrorOf((int)response.StatusCode, response.ReasonPhrase, await ReadErrorAsync(response, cancellation), resource, name));
        }
    }

    private static bool IsUnreachable(Exception e) =>
        e is HttpRequestException or SocketException or IOException or System.Security.Authentication.AuthenticationException;

    private async Task StreamAsync(
        HttpContext context, ProxyTarget target, string pathAndQuery, GroupResource resource, string name, ProxiedLinks? links,
        CancellationToken cancellation)
    {
        using HttpRequestMessage request = new(new HttpMethod(context.Request.Method), $"http://{target.Authority}{pathAndQuery}");
        request.Version = System.Net.HttpVersion.Version11;
        bool hasBody = RequestBodies.IsSent(context.Request);
        if (hasBody)
        {
            request.Content = new StreamContent(context.Request.Body);
            request.Content.Headers.ContentLength = context.Request.ContentLength;
        }

        foreach ((string header, Microsoft.Extensions.Primitives.StringValues values) in context.Request.Headers)
        {
            if (!NotForwarded.Contains(header) && !header.StartsWith(':')
                && !request.Headers.TryAddWithoutValidation(header, values.ToArray()))
            {
                request.Content?.Headers.TryAddWithoutValidation(header, values.ToArray());
            }
        }

        if (links is not null)
        {
            // Pass the client's host, URI and address to the backend, as Go's httputil.ReverseProxy does.
            // Kubernetes: apimachinery/pkg/util/proxy/transport.go
            request.Headers.Host = context.Request.Host.Value;
            request.Headers.TryAddWithoutValidation("X-Forwarded-Uri", links.Prefix + pathAndQuery.Split('?')[0]);
            request.Headers.TryAddWithoutValidation("X-Forwarded-For", ClientAddress.Of(context));
        }

        using HttpResponseMessage response = await transport.SendAsync(request, target, cancellation);
        if (links is null)
        {
            await DemandSuccessAsync(response, resource, name, cancellation);
        }

        context.Response.StatusCode = (int)response.StatusCode;
        foreach ((string header, IEnumerable<string> values) in response.Headers.Concat(response.Content.Headers))
        {
            if (!NotForwarded.Contains(header) && (links is null || !OfOtherOrigins.Contains(header)))
            {
                context.Response.Headers[header] = values.ToArray();
            }
        }

        if (links is not null && response.Headers.Location is { } redirect)
        {
            context.Response.Headers.Location = links.Rewrite(redirect.OriginalString);
        }
        else if (links is not null && await links.TrySendPageAsync(context, response, cancellation))
        {
            return;
        }

        context.Response.ContentLength = response.Content.Headers.ContentLength;
        await context.Response.StartAsync(cancellation);
        await using Stream body = await response.Content.ReadAsStreamAsync(cancellation);
        await CopyAsync(body, context.Response.Body, cancellation);
    }

    private async Task TunnelAsync(
        HttpContext context, IHttpUpgradeFeature upgrade, ProxyTarget target, string pathAndQuery, CancellationToken cancellation)
    {
        await using Stream back = await transport.ConnectAsync(target, cancellation);
        await back.WriteAsync(HeadOf(context, target, pathAndQuery), cancellation);
        await back.FlushAsync(cancellation);
        ResponseHead head = await ResponseHead.ReadAsync(back, cancellation);
        if (head.Code != StatusCodes.Status101SwitchingProtocols)
        {
            // Pass a refused upgrade's response through unchanged, because clients print its text.
            // Kubernetes: apimachinery/pkg/util/proxy UpgradeAwareHandler
            string text = await head.ReadBodyAsync(back, ErrorBytesMax, cancellation);
            context.Response.StatusCode = head.Code;
            context.Response.ContentType =
                head.Headers.FirstOrDefault(static h => h.Name.Equals("Content-Type", StringComparison.OrdinalIgnoreCase)).Value
                ?? "text/plain; charset=utf-8";
            await context.Response.WriteAsync(text.Length > 0 ? text : NoReason(head.Code, head.Reason), cancellation);
            return;
        }

        foreach ((string header, string value) in head.Headers)
        {
            if (!NotForwarded.Contains(header) || header.Equals("Upgrade", StringComparison.OrdinalIgnoreCase))
            {
                context.Response.Headers.Append(header, value);
            }
        }

        await using Stream front = await upgrade.UpgradeAsync();
        if (head.Rest.Length > 0)
        {
            await front.WriteAsync(head.Rest, cancellation);
            await front.FlushAsync(cancellation);
        }

        await ByteTunnel.RelayAsync(front, back, time, cancellation);
    }

    private static byte[] HeadOf(HttpContext context, ProxyTarget target, string pathAndQuery)
    {
        RequestHead head = new RequestHead(context.Request.Method, pathAndQuery)
            .Add("Host", target.Authority).Add("Connection", "Upgrade").Add("Upgrade", context.Request.Headers.Upgrade.ToString());
        foreach ((string header, Microsoft.Extensions.Primitives.StringValues values) in context.Request.Headers)
        {
            if (NotForwarded.Contains(header) || header.StartsWith(':'))
            {
                continue;
            }

            foreach (string? value in values)
            {
                head.Add(header, value ?? "");
            }
        }

        return (context.Request.Method is "POST" or "PUT" ? head.Add("Content-Length", "0") : head).ToBytes();
    }

    /// <summary>Translates a backend's error response into a Status.</summary>
    /// <remarks>Kubernetes: apiserver/pkg/registry/generic/rest/response_checker.go</remarks>
    private static Status ErrorOf(int code, string? phrase, string text, GroupResource resource, string name)
    {
        text = text.TrimEnd('\n', '\r');
        text = text.Length > 0 ? text : NoReason(code, phrase ?? "");
        return code switch
        {
            500 => Status.InternalError(text),
            400 => Status.BadRequest(text),
            404 => Status.NotFound(resource, name) with { Message = text },
            403 => Status.Forbidden(resource, name, text),
            401 => Status.InternalError("the kubelet does not accept the API server's credentials: " + text),
            _ => new Status { Code = code < 400 ? 500 : code, Reason = code < 500 ? "" : "InternalError", Message = text,
                Kind = resource.Resource, Name = name },
        };
    }

    private static string NoReason(int code, string phrase) => $"the back end answered {code} ({phrase}) and gave no reason";

    private static async Task<string> ReadErrorAsync(HttpResponseMessage response, CancellationToken cancellation)
    {
        await using Stream body = await response.Content.ReadAsStreamAsync(cancellation);
        byte[] buffer = new byte[ErrorBytesMax];
        int length = await body.ReadAtLeastAsync(buffer, buffer.Length, throwOnEndOfStream: false, cancellation);
        return Encoding.UTF8.GetString(buffer, 0, length);
    }

    private static async Task CopyAsync(Stream from, Stream to, CancellationToken cancellation)
    {
        byte[] buffer = ArrayPool<byte>.Shared.Rent(32 * 1024);
        try
        {
            while (true)
            {
                int length = await from.ReadAsync(buffer, cancellation);
                if (length == 0)
                {
                    return;
                }

                // Flush each chunk, so that a followed log is not delayed.
                await to.WriteAsync(buffer.AsMemory(0, length), cancellation);
                await to.FlushAsync(cancellation);
            }
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(buffer);
        }
    }
}
