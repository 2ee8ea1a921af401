using System.Text;
using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Http;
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
        if (context.Request.Method is not ("GET" or "POST"))
        {
            throw new StatusException(Status.MethodNotSupported(Resource, info.Verb));
        }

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

    private static string ForwardPath(IQueryCollection query, KubeObject pod)
    {
        PodContainers.DemandHost(pod);
        IEnumerable<string> ports = query["ports"].Concat(query["port"]).OfType<string>().SelectMany(p => p.Split(','))
            .Where(p => p.Length > 0);
        string text = string.Join('&', ports.Select(p => "port=" + Uri.EscapeDataString(p)));
        return $"/portForward/{pod.Namespace}/{pod.Name}{(text.Length > 0 ? "?" + text : "")}";
    }

    private string StreamPath(IQueryCollection query, KubeObject pod)
    {
        string container = PodContainers.Choose(pod, query.First("container"));
        PodContainers.DemandHost(pod);
        bool isExec = subresource == "exec";
        StringBuilder text = new();
        Add(text, "input", Flag(query, "stdin", absent: false));
        Add(text, "output", Flag(query, "stdout", absent: !isExec));
        Add(text, "error", Flag(query, "stderr", absent: !isExec));
        Add(text, "tty", Flag(query, "tty", absent: false));
        foreach (string? word in isExec ? query["command"] : default)
        {
            text.Append(text.Length == 0 ? '?' : '&').Append("command=").Append(Uri.EscapeDataString(word ?? ""));
        }

        return $"/{subresource}/{pod.Namespace}/{pod.Name}/{container}{text}";
    }

    private static bool Flag(IQueryCollection query, string name, bool absent) => query.ContainsKey(name) ? query.Flag(name) : absent;

    private static void Add(StringBuilder text, string name, bool on)
    {
        if (on)
        {
            text.Append(text.Length == 0 ? '?' : '&').Append(name).Append("=1");
        }
    }
}
