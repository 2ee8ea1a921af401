using System.Net;
using System.Net.Sockets;
using Kapell.ApiServer.Aggregation;
using Kapell.ApiServer.Subresources;
using Kapell.Machinery;

namespace Kapell.ApiServer.Tunnels;

/// <summary>
/// Connects to a node, its pods, and Services with such pods through the node's tunnel, if it has one. An address that two nodes claim goes
/// through neither, so that a node cannot attract another's traffic.
/// </summary>
/// <param name="direct">The network for all other addresses, and for names. Null refuses them.</param>
internal sealed class TunnelNetwork(NodeTunnels tunnels, IBackendNetwork? direct, Func<IEnumerable<KubeObject>> nodes,
    Func<IEnumerable<KubeObject>> services, ServiceEndpoints endpoints) : IBackendNetwork
{
    private const string OnlyOwn = "this API server reaches only its own nodes, pods and Services, through the nodes' tunnels";

    public Task<IPAddress[]> ResolveAsync(string host, CancellationToken cancellation) => direct?.ResolveAsync(host, cancellation)
        ?? (IPAddress.TryParse(host, out IPAddress? address) ? Task.FromResult<IPAddress[]>([address])
            : Task.FromException<IPAddress[]>(Unreachable($"{host} is not looked up: {OnlyOwn}")));

    public async Task<Stream> ConnectAsync(IPAddress address, int port, CancellationToken cancellation)
    {
        string why = OnlyOwn;
        if (tunnels.Nodes() is [_, ..] tunnelled)
        {
            IPEndPoint target = EndpointOf(address, port);
            string[] owners = [.. nodes().Where(n => Has(n, target.Address)).Select(static n => n.Name)];
            if (owners is [var owner] && tunnelled.Contains(owner))
            {
                return await tunnels.ConnectAsync(owner, target, cancellation);
            }

            why = owners.Length > 1 ? $"the nodes {owners[0]} and {owners[1]} both have {target.Address}; give each an address of its own"
                : why;
        }

        return direct is null ? throw Unreachable($"no tunnel leads to {address}: {why}")
            : await direct.ConnectAsync(address, port, cancellation);
    }

    private static SocketException Unreachable(string why) => new((int)SocketError.HostUnreachable, why);

    private static bool Has(KubeObject node, IPAddress address) =>
        node.Status.Items("addresses").Any(a => IPAddress.TryParse(a.Text("address"), out IPAddress? own) && own.Equals(address))
        || node.Spec.Items("podCIDRs").Any(c => IPNetwork.TryParse(c.ToString(), out IPNetwork pods) && pods.Contains(address));

    /// <summary>A ready endpoint if the address is a Service's and it has one; otherwise the address itself.</summary>
    private IPEndPoint EndpointOf(IPAddress address, int port)
    {
        string text = address.ToString();
        return services().FirstOrDefault(s => s.Spec.Text("clusterIP") == text) is { } service
            && endpoints.TryNext(service, port) is (string pod, int podPort) && IPAddress.TryParse(pod, out IPAddress? parsed)
            ? new IPEndPoint(parsed, podPort) : new IPEndPoint(address, port);
    }
}
