using System.Text;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Subresources;

/// <summary>Forwards one request to a back end: streamed both ways, or as a raw byte tunnel when the client asks to upgrade.</summary>
internal sealed class ProxyRequest(KubeletTransport transport, TimeProvider time)
{
    private const int ErrorBytesMax = 50_000;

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
            await StreamAsync(context, target, pathAndQuery, resource, name, links, cancellation);
        }
        catch (Exception e) when (!context.Response.HasStarted && ForwardedMessages.IsUnreachable(e)
            && !cancellation.IsCancellationRequested)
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
        catch (Exception e) when (ForwardedMessages.IsUnreachable(e) && !cancellation.IsCancellationRequested)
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
        $"error dialing backend: dial tcp {target.Authority}: {e.GetBaseException().Message}";

    private static async Task DemandSuccessAsync(HttpResponseMessage response, GroupResource resource, string name,
        CancellationToken cancellation)
    {
        if ((int)response.StatusCode is < 200 or > 206)
        {
            throw new StatusException(
                ErrorOf((int)response.StatusCode, response.ReasonPhrase, await ReadErrorAsync(response, cancellation), resource, name));
        }
    }

    private async Task StreamAsync(
        HttpContext context, ProxyTarget target, string pathAndQuery, GroupResource resource, string name, ProxiedLinks? links,
        CancellationToken cancellation)
    {
        using HttpRequestMessage request = ForwardedMessages.RequestOf(context, target, pathAndQuery);
        if (ForwardedMessages.AsksForUpgrade(context))
        {
            await TunnelAsync(context, request, target, cancellation);
            return;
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

        CopyHead(response, context);
        if (links is not null && response.Headers.Location is { } redirect)
        {
            context.Response.Headers.Location = links.Rewrite(redirect.OriginalString);
        }
        else if (links is not null && await links.TrySendPageAsync(context, response, cancellation))
        {
            return;
        }

        await ForwardedMessages.CopyBodyAsync(response, context, time, cancellation);
    }

    private async Task TunnelAsync(HttpContext context, HttpRequestMessage request, ProxyTarget target, CancellationToken cancellation)
    {
        using HttpResponseMessage response = await transport.SendAsync(request, target, cancellation);
        int code = (int)response.StatusCode;
        if (code == StatusCodes.Status101SwitchingProtocols)
        {
            CopyHead(response, context);
            await ForwardedMessages.CopyBodyAsync(response, context, time, cancellation);
            return;
        }

        // A refused upgrade's text passes through, because clients print it. Its headers do not, so that it cannot redirect them.
        // Kubernetes: apimachinery/pkg/util/proxy UpgradeAwareHandler
        string text = await ReadErrorAsync(response, cancellation);
        context.Response.StatusCode = code;
        context.Response.ContentType = response.Content.Headers.ContentType?.ToString() ?? "text/plain; charset=utf-8";
        await context.Response.WriteAsync(text.Length > 0 ? text : NoReason(code, response.ReasonPhrase ?? ""), cancellation);
    }

    private static void CopyHead(HttpResponseMessage response, HttpContext context)
    {
        foreach (string header in OfOtherOrigins)
        {
            response.Headers.Remove(header);
        }

        ForwardedMessages.CopyHead(response, context);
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
}
