using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;

namespace Kapell.ApiServer.Subresources;

/// <summary>The dependencies that the endpoints for logs, exec and proxy share.</summary>
internal sealed record KubeletAccess(IObjectStore Store, ResourceDefinition Pods, ResourceDefinition Nodes, KubeletTransport Transport,
    ProxyRequest Proxy)
{
    public async Task<KubeObject> PodAsync(RequestInfo info, CancellationToken cancellation) =>
        await Store.GetAsync(Pods, new ObjectKey(info.Namespace, info.Name), cancellation)
        ?? throw new StatusException(Status.NotFound(Pods.GroupResource, info.Name));

    public async Task<ProxyTarget> KubeletOfAsync(string node, CancellationToken cancellation)
    {
        KubeObject found = await Store.GetAsync(Nodes, new ObjectKey("", node), cancellation)
            ?? throw new StatusException(Status.NotFound(Nodes.GroupResource, node));
        return Transport.TargetOf(found);
    }
}
