using System.Globalization;
using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Subresources;

/// <summary>pods/exec, pods/attach and pods/portforward: a byte tunnel between the client and the kubelet.</summary>
internal sealed class PodTunnelEndpoint(string subresource, string kind, KubeletAccess access, IAuthorizer rules,
    ConnectAdmission admission) : ISubresourceEndpoint
{
    public GroupResource Resource => new("", "pods");

    public string Subresource => subresource;

    public EndpointDiscovery Discovery => new(
        new GroupVersionResource("", "v1", "pods"), "pods/" + subresource, "", true, new GroupVersionKind("", "v1", kind),
        ["create", "get"]);

    public bool LongRunning(RequestInfo info) => true;

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        await DemandCreateAsync(info, user, cancellation);
        if (context.Request.Headers.Upgrade.Count == 0)
        {
            throw new StatusException(Status.BadRequest("Upgrade request required"));
        }

        KubeObject pod = await access.PodAsync(info, cancellation);
        await admission.DemandAsync(context, info, user, Discovery.Kind, cancellation);
        string path = subresource == "portforward" ? ForwardPath(context.Request.Query, pod) : StreamPath(context.Request.Query, pod);
        ProxyTarget target = await access.KubeletOfAsync(pod.Spec.Text("nodeName"), cancellation);
        await access.Proxy.ForwardAsync(context, target, path, new GroupResource("", "pods/" + subresource), info.Name, links: null,
            cancellation);
    }

    /// <summary>Requires the verb create: a WebSocket upgrade is a GET, but has the same effect as the POST.</summary>
    /// <remarks>Kubernetes: feature gate AuthorizePodWebsocketUpgradeCreatePermission</remarks>
    private async ValueTask DemandCreateAsync(RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        AuthorizationAttributes wanted = AuthorizationAttributes.Of(user, info) with { Verb = "create" };
        if (info.Verb != "create" && !(await rules.AuthorizeAsync(wanted, cancellation)).Allowed)
        {
            throw new StatusException(Status.Forbidden(Resource, info.Name, wanted.Denial()));
        }
    }

    /// <summary>The streams that an exec or attach request opens, of stdin, stdout, stderr and tty.</summary>
    public static IEnumerable<string> Streams(IQueryCollection query, string subresource) =>
        ((string[])["stdin", "stdout", "stderr", "tty"])
            .Where(name => query.ContainsKey(name) ? query.Flag(name) : subresource == "attach" && name is "stdout" or "stderr");

    /// <summary>The ports in the query of a portforward request.</summary>
    /// <exception cref="StatusException">400 if the port is not a number.</exception>
    public static List<int> Ports(IQueryCollection query) =>
    [
        .. query["ports"].Concat(query["port"]).OfType<string>().SelectMany(static p => p.Split(',', StringSplitOptions.RemoveEmptyEntries))
            .Select(static p => int.TryParse(p, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out int port) ? port
                : throw new StatusException(Status.BadRequest($"strconv.ParseUint: parsing {GoQuote.Of(p)}: invalid syntax"))),
    ];

    private static string ForwardPath(IQueryCollection query, KubeObject pod)
    {
        PodContainers.DemandHost(pod);
        return $"/portForward/{pod.Namespace}/{pod.Name}{QueryOf(Ports(query).Select(static port => $"port={port}"))}";
    }

    private string StreamPath(IQueryCollection query, KubeObject pod)
    {
        string container = PodContainers.Choose(pod, query.First("container"));
        PodContainers.DemandHost(pod);
        IEnumerable<string> streams = Streams(query, subresource)
            .Select(static name => name switch { "stdin" => "input=1", "stdout" => "output=1", "stderr" => "error=1", _ => "tty=1" });
        IEnumerable<string> command = (subresource == "exec" ? query["command"] : default)
            .Select(static word => "command=" + Uri.EscapeDataString(word ?? ""));
        return $"/{subresource}/{pod.Namespace}/{pod.Name}/{container}{QueryOf(streams.Concat(command))}";
    }

    private static string QueryOf(IEnumerable<string> parameters) => string.Join('&', parameters) is { Length: > 0 } text ? "?" + text : "";
}
