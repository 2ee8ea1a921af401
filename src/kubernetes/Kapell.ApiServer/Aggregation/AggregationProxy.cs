using System.Net.Sockets;
using System.Security.Authentication;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Subresources;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.ApiServer.Aggregation;

/// <summary>Proxies requests to aggregated API servers, passing the user in X-Remote-* headers.</summary>
/// <remarks>Kubernetes: kube-aggregator handler_proxy.go</remarks>
internal sealed class AggregationProxy(KubeletTransport transport, Func<ObjectKey, KubeObject?> services, TimeProvider time)
{
    // Hop-by-hop headers (RFC 9110 §7.6.1). The caller's credentials were removed earlier.
    private static readonly HashSet<string> NotForwarded = new(StringComparer.OrdinalIgnoreCase)
    {
        "Connection", "Content-Length", "Host", "Keep-Alive", "Proxy-Authorization", "Proxy-Connection", "TE", "Trailer",
        "Transfer-Encoding", "Upgrade",
    };

    /// <summary>True if redirects from an aggregated API server are refused: the client would follow them with its credentials.</summary>
    public bool RejectsRedirects { get; init; }

    /// <summary>Routes requests directly to endpoints. Null: requests go to the service's cluster IP.</summary>
    public ServiceEndpoints? Endpoints { get; init; }

    public async Task ForwardAsync(HttpContext context, AggregatedApi api, UserInfo user, CancellationToken cancellation)
    {
        if (api.Resources is null)
        {
            throw new StatusException(Status.ServiceUnavailable(
                $"service unavailable: {api.ServerName} has not answered yet; next: kubectl describe apiservice "
                    + $"{api.Version}.{api.Group}"));
        }

        ServiceTarget target = TargetOf(api);
        string path = RequestTarget.Escape(context.RequestInfo().Path) + context.Request.QueryString.ToUriComponent();
        List<(string, string)> headers = [("Host", target.Authority), .. Identity(user)];
        headers.AddRange(context.Request.Headers.Where(static h => !NotForwarded.Contains(h.Key) && !h.Key.StartsWith(':'))
            .SelectMany(static h => h.Value.Select(v => (h.Key, v ?? ""))));
        bool hasBody = RequestBodies.IsSent(context.Request);
        IHttpUpgradeFeature? upgrade = context.Features.Get<IHttpUpgradeFeature>() is { IsUpgradableRequest: true } feature ? feature
            : null;
        if (upgrade is not null)
        {
            headers.AddRange([("Upgrade", context.Request.Headers.Upgrade.ToString()), ("Connection", "Upgrade")]);
        }

        try
        {
            Stream connection = await transport.ConnectAsync(target, cancellation);
            (ResponseHead head, Stream body) = await PlainExchange.SendAsync(
                connection, context.Request.Method, path, headers, hasBody ? context.Request.Body : null, context.Request.ContentLength,
                cancellation);
            await using (body)
            {
                await AnswerAsync(context, upgrade, connection, head, body, cancellation);
            }
        }
        catch (Exception e) when (IsUnreachable(e) && !context.Response.HasStarted && !cancellation.IsCancellationRequested)
        {
            throw new StatusException(Status.ServiceUnavailable($"error trying to reach service: {(e.InnerException ?? e).Message}"));
        }
    }

    /// <summary>Gets a JSON document from an aggregated API server as the loopback user.</summary>
    /// <exception cref="StatusException">The server is unreachable, or did not answer 200 with JSON.</exception>
    public async Task<JsonObject> GetAsync(AggregatedApi api, string path, CancellationToken cancellation)
    {
        ServiceTarget target = TargetOf(api);
        try
        {
            Stream connection = await transport.ConnectAsync(target, cancellation);
            (ResponseHead head, Stream body) = await PlainExchange.SendAsync(
                connection, "GET", path, [("Host", target.Authority), ("Accept", "application/json"), .. Identity(UserInfo.Loopback)], null,
                null, cancellation);
            using MemoryStream whole = new();
            await using (body)
            {
                await body.CopyToAsync(whole, cancellation);
            }

            return head.Code == 200 ? RequestBodies.ParseForeign(whole.ToArray())
                : throw new StatusException(Status.ServiceUnavailable($"bad status from https://{target.Authority}{path}: {head.Code}"));
        }
        catch (Exception e) when (IsUnreachable(e) || e is JsonException)
        {
            throw new StatusException(
                Status.ServiceUnavailable($"Get \"https://{target.Authority}{path}\": {(e.InnerException ?? e).Message}"));
        }
    }

    private static bool IsUnreachable(Exception e) => e is SocketException or IOException or AuthenticationException;

    private async Task AnswerAsync(HttpContext context, IHttpUpgradeFeature? upgrade, Stream connection, ResponseHead head, Stream body,
        CancellationToken cancellation)
    {
        if (RejectsRedirects && head.Code is >= 300 and < 400
            && head.Headers.Any(static h => h.Name.Equals("Location", StringComparison.OrdinalIgnoreCase)))
        {
            await Responses.WriteTextAsync(context, StatusCodes.Status502BadGateway,
                "the aggregated API server answered with a redirect, which --aggregator-reject-forwarding-redirect forbids\n",
                cancellation);
            return;
        }

        context.Response.StatusCode = head.Code;
        bool isUpgraded = head.Code == StatusCodes.Status101SwitchingProtocols && upgrade is not null;
        foreach ((string name, string value) in head.Headers.Where(
            h => !NotForwarded.Contains(h.Name) || (isUpgraded && h.Name.Equals("Upgrade", StringComparison.OrdinalIgnoreCase))))
        {
            context.Response.Headers.Append(name, value);
        }

        if (isUpgraded)
        {
            await using Stream front = await upgrade!.UpgradeAsync();
            await front.WriteAsync(head.Rest, cancellation);
            await ByteTunnel.RelayAsync(front, connection, time, cancellation);
            return;
        }

        await context.Response.StartAsync(cancellation);
        byte[] buffer = new byte[32 * 1024];
        while (await body.ReadAsync(buffer, cancellation) is int count and > 0)
        {
            // Flush each chunk, so that watch events are not delayed.
            await context.Response.Body.WriteAsync(buffer.AsMemory(0, count), cancellation);
            await context.Response.Body.FlushAsync(cancellation);
        }
    }

    private ServiceTarget TargetOf(AggregatedApi api)
    {
        KubeObject service = services(api.Service)
            ?? throw new StatusException(
                Status.ServiceUnavailable($"service/{api.Service.Name} in \"{api.Service.Namespace}\" is not present"));
        (string address, int port) = Endpoints?.Next(service, api.Port) ?? (service.Spec.Text("clusterIP"), api.Port);
        return address is "" or "None"
            ? throw new StatusException(
                Status.ServiceUnavailable($"service/{api.Service.Name} in \"{api.Service.Namespace}\" has no cluster address"))
            : new ServiceTarget(address, port, api.ServerName, api.Bundle, api.SkipVerify);
    }

    private static IEnumerable<(string Name, string Value)> Identity(UserInfo user) =>
    [
        ("X-Remote-User", user.Name), .. user.Groups.Select(static g => ("X-Remote-Group", g)),
        .. user.Uid.Length > 0 ? new[] { ("X-Remote-Uid", user.Uid) } : [],
        .. user.Extra.SelectMany(static e => e.Value.Select(v => ("X-Remote-Extra-" + Uri.EscapeDataString(e.Key), v))),
    ];
}
