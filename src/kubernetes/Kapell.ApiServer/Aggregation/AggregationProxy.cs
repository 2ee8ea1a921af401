using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Subresources;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Aggregation;

/// <summary>Proxies requests to aggregated API servers, passing the user in X-Remote-* headers.</summary>
/// <remarks>Kubernetes: kube-aggregator handler_proxy.go</remarks>
internal sealed class AggregationProxy(KubeletTransport transport, Func<ObjectKey, KubeObject?> services, TimeProvider time)
{
    private const int DocumentBytesMax = 64 << 20;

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
        using HttpRequestMessage request = ForwardedMessages.RequestOf(context, target, path);
        Identify(request, user);
        ForwardedMessages.SetHeader(request, "Audit-Id", context.Response.Headers["Audit-Id"]);
        try
        {
            using HttpResponseMessage response = await transport.SendAsync(request, target, cancellation);
            await AnswerAsync(context, response, cancellation);
        }
        catch (Exception e) when (ForwardedMessages.IsUnreachable(e) && !context.Response.HasStarted
            && !cancellation.IsCancellationRequested)
        {
            throw new StatusException(Status.ServiceUnavailable($"error trying to reach service: {e.GetBaseException().Message}"));
        }
    }

    /// <summary>Gets a JSON document from an aggregated API server as the loopback user.</summary>
    /// <exception cref="StatusException">The server is unreachable, or did not answer 200 with JSON.</exception>
    public async Task<JsonObject> GetAsync(AggregatedApi api, string path, CancellationToken cancellation)
    {
        ServiceTarget target = TargetOf(api);
        using HttpRequestMessage request = new(HttpMethod.Get, ForwardedMessages.UrlOf(target, path));
        ForwardedMessages.SetHeader(request, "Accept", "application/json");
        Identify(request, UserInfo.Loopback);
        try
        {
            using HttpResponseMessage response = await transport.SendAsync(request, target, cancellation);
            await response.Content.LoadIntoBufferAsync(DocumentBytesMax, cancellation);
            int code = (int)response.StatusCode;
            if (code != StatusCodes.Status200OK)
            {
                throw new StatusException(Status.ServiceUnavailable($"bad status from https://{target.Authority}{path}: {code}"));
            }

            return RequestBodies.ParseForeign(await response.Content.ReadAsByteArrayAsync(cancellation));
        }
        catch (Exception e) when (ForwardedMessages.IsUnreachable(e) || e is JsonException)
        {
            throw new StatusException(
                Status.ServiceUnavailable($"Get \"https://{target.Authority}{path}\": {e.GetBaseException().Message}"));
        }
    }

    private async Task AnswerAsync(HttpContext context, HttpResponseMessage response, CancellationToken cancellation)
    {
        if (RejectsRedirects && (int)response.StatusCode is >= 300 and < 400 && response.Headers.NonValidated.Contains("Location"))
        {
            await Responses.WriteTextAsync(context, StatusCodes.Status502BadGateway,
                "the aggregated API server answered with a redirect, which --aggregator-reject-forwarding-redirect forbids\n",
                cancellation);
            return;
        }

        ForwardedMessages.CopyHead(response, context);
        await ForwardedMessages.CopyBodyAsync(response, context, time, cancellation);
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

    private static void Identify(HttpRequestMessage request, UserInfo user)
    {
        foreach (IGrouping<string, string> header in Identity(user)
            .GroupBy(static h => h.Name, static h => h.Value, StringComparer.OrdinalIgnoreCase))
        {
            ForwardedMessages.SetHeader(request, header.Key, header.ToArray());
        }
    }

    private static IEnumerable<(string Name, string Value)> Identity(UserInfo user) =>
    [
        ("X-Remote-User", user.Name), .. user.Groups.Select(static g => ("X-Remote-Group", g)),
        .. user.Uid.Length > 0 ? new[] { ("X-Remote-Uid", user.Uid) } : [],
        .. user.Extra.SelectMany(static e => e.Value.Select(v => ("X-Remote-Extra-" + Uri.EscapeDataString(e.Key), v))),
    ];
}
