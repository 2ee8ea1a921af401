using System.Globalization;
using System.Text.Json;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Subresources;

/// <summary>Serves nodes/proxy, pods/proxy and services/proxy as an HTTP reverse proxy. The name may be <c>scheme:name:port</c>.</summary>
internal sealed class ObjectProxyEndpoint(string resource, KubeletAccess access, ResourceSet resources, ConnectAdmission admission,
    ulong seed) : ISubresourceEndpoint
{
    private static readonly string[] Verbs = ["create", "delete", "get", "patch", "update"];

    private readonly Prng _random = new(seed);

    public GroupResource Resource => new("", resource);

    public string Subresource => "proxy";

    public EndpointDiscovery Discovery => new(
        new GroupVersionResource("", "v1", resource), resource + "/proxy", "", resource != "nodes",
        new GroupVersionKind("", "v1",
            resource switch { "nodes" => "NodeProxyOptions", "pods" => "PodProxyOptions", _ => "ServiceProxyOptions" }), Verbs);

    public bool LongRunning(RequestInfo info) => true;

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        string rest = RequestTarget.AsSent(context, info.Subpath), prefix = RequestTarget.Escape(info.Path[..^info.Subpath.Length]);
        if (rest.Length == 0 && (HttpMethods.IsGet(context.Request.Method) || HttpMethods.IsHead(context.Request.Method))
            && context.Request.Headers.Upgrade.Count == 0)
        {
            // Redirect to a trailing slash, which the page's relative links need.
            // Kubernetes: apimachinery/pkg/util/proxy proxyRedirectsforRootPath
            context.Response.StatusCode = StatusCodes.Status301MovedPermanently;
            context.Response.Headers.Location = prefix + "/" + context.Request.QueryString.ToUriComponent();
            return;
        }

        await admission.DemandAsync(context, info, user, Discovery.Kind, cancellation);
        (string scheme, string name, string port) = Split(info.Name);
        ProxyTarget target = resource switch
        {
            "nodes" => await NodeAsync(scheme, name, port, cancellation),
            "pods" => await PodAsync(info, scheme, name, port, cancellation),
            _ => await ServiceAsync(info, scheme, name, port, cancellation),
        };
        target = target.IsKubelet ? target : await access.Transport.GuardAsync(target, cancellation);
        string path = (rest.Length == 0 ? "/" : rest) + context.Request.QueryString.ToUriComponent();
        ProxiedLinks links = new(prefix, target.Authority, context.Request.Host.Value ?? "");
        await access.Proxy.ForwardAsync(context, target, path, Resource, info.Name, links, cancellation);
    }

    private static (string Scheme, string Name, string Port) Split(string id)
    {
        string[] parts = id.Split(':');
        return parts.Length switch
        {
            1 => ("http", parts[0], ""),
            2 => ("http", parts[0], parts[1]),
            3 when parts[0] is "http" or "https" or "" => (parts[0].Length == 0 ? "http" : parts[0], parts[1], parts[2]),
            _ => throw new StatusException(Status.BadRequest($"invalid proxy request \"{id}\"")),
        };
    }

    private async Task<ProxyTarget> NodeAsync(string scheme, string name, string port, CancellationToken cancellation)
    {
        ProxyTarget kubelet = await access.KubeletOfAsync(name, cancellation);
        return port.Length == 0 || port == kubelet.Port.ToString(CultureInfo.InvariantCulture)
            ? kubelet
            : new ProxyTarget(scheme, kubelet.Host, Number(port), IsKubelet: false);
    }

    private async Task<ProxyTarget> PodAsync(RequestInfo info, string scheme, string name, string port, CancellationToken cancellation)
    {
        KubeObject pod = await access.PodAsync(info with { Name = name }, cancellation);
        string address = pod.Status.Text("podIP");
        if (port.Length == 0)
        {
            JsonElement first = pod.Spec.Items("containers").SelectMany(c => c.Items("ports")).FirstOrDefault();
            return new ProxyTarget(scheme, address, (int)first.Long("containerPort", scheme == "https" ? 443 : 80), IsKubelet: false);
        }

        return new ProxyTarget(scheme, address, Number(port), IsKubelet: false);
    }

    private async Task<ProxyTarget> ServiceAsync(RequestInfo info, string scheme, string name, string port, CancellationToken cancellation)
    {
        KubeObject service = await ReadAsync("services", info.Namespace, name, cancellation);
        string portName = port;
        if (service.Spec.Items("ports")
            .FirstOrDefault(p => p.Long("port")
                .ToString(CultureInfo.InvariantCulture) == port) is { ValueKind: JsonValueKind.Object } numbered)
        {
            portName = numbered.Text("name");
        }

        KubeObject endpoints = await ReadAsync("endpoints", info.Namespace, name, cancellation);
        List<(JsonElement Address, int Port)> all = [];
        foreach (JsonElement subset in endpoints.Root.Items("subsets"))
        {
            foreach (JsonElement candidate in subset.Items("ports").Where(p => portName.Length == 0 || p.Text("name") == portName))
            {
                all.AddRange(subset.Items("addresses").Select(a => (a, (int)candidate.Long("port"))));
            }
        }

        int first;
        lock (_random)
        {
            first = all.Count == 0 ? 0 : _random.NextInt(0, all.Count);
        }

        foreach ((JsonElement address, int chosen) in all.Skip(first).Concat(all.Take(first)))
        {
            if (await IsOfPodAsync(info.Namespace, address, cancellation))
            {
                return new ProxyTarget(scheme, address.Text("ip"), chosen, IsKubelet: false);
            }
        }

        throw new StatusException(Status.ServiceUnavailable($"no endpoints available for service \"{info.Name}\""));
    }

    /// <summary>True if the address belongs to a pod of the namespace. Whoever writes Endpoints could reach any other.</summary>
    /// <remarks>Kubernetes: pkg/registry/core/service/storage/storage.go isValidAddress</remarks>
    private async Task<bool> IsOfPodAsync(string space, JsonElement address, CancellationToken cancellation) =>
        address.Get("targetRef") is var target && target.Text("namespace") == space && resources.Find("", "pods") is { } pods
        && await access.Store.GetAsync(pods, new ObjectKey(space, target.Text("name")), cancellation) is { } pod
        && pod.Status.Items("podIPs").Select(static p => p.Text("ip")).Append(pod.Status.Text("podIP")).Contains(address.Text("ip"));

    private async Task<KubeObject> ReadAsync(string plural, string space, string name, CancellationToken cancellation) =>
        (resources.Find("", plural) is { } definition ? await access.Store.GetAsync(definition, new ObjectKey(space, name), cancellation)
            : null)
        ?? throw new StatusException(Status.NotFound(new GroupResource("", plural), name));

    private static int Number(string port) =>
        int.TryParse(port, NumberStyles.None, CultureInfo.InvariantCulture, out int number) && number is > 0 and < 65536
        ? number
        : throw new StatusException(Status.BadRequest($"invalid port \"{port}\""));
}
