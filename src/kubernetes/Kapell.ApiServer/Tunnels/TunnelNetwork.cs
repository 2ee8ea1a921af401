using System.Net;
using System.Net.Sockets;
using Kapell.ApiServer.Aggregation;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Subresources;
using Kapell.Machinery;

namespace Kapell.ApiServer.Tunnels;

/// <summary>
/// Connects to a node, its pods, and Services with such pods through the node's tunnel, if it has one. An address that two nodes claim goes
/// through neither, so that a node cannot attract another's traffic.
/// </summary>
/// <param name="direct">The network for all other addresses, and for names. Null refuses them.</param>
internal sealed class TunnelNetwork(NodeTunnels tunnels, IBackendNetwork? direct, Func<IEnumerable<KubeObject>> nodes,
    Func<IEnumerable<KubeObject>> services, ServiceEndpoints endpoints, TimeProvider time) : ITunnelledNetwork
{
    private const string OnlyOwn = "this API server reaches only its own nodes, pods and Services, through the nodes' tunnels";
    private static readonly TimeSpan DirectMax = TimeSpan.FromSeconds(1.5); // longer than the first retransmission of a SYN

    public Task<IPAddress[]> ResolveAsync(string host, CancellationToken cancellation) => direct?.ResolveAsync(host, cancellation)
        ?? (IPAddress.TryParse(host, out IPAddress? address) ? Task.FromResult<IPAddress[]>([address])
            : Task.FromException<IPAddress[]>(Unreachable($"{host} is not looked up: {OnlyOwn}")));

    public Task<Stream> ConnectAsync(IPAddress address, int port, CancellationToken cancellation) =>
        ConnectAsync(address, port, BackendKind.InCluster, cancellation);

    public async Task<Stream> ConnectAsync(IPAddress address, int port, BackendKind kind, CancellationToken cancellation)
    {
        string why = OnlyOwn;
        if (tunnels.Nodes() is [_, ..] tunnelled)
        {
            // The scheduler has chosen an endpoint's node. All other owners are only what the nodes say of themselves.
            (IPEndPoint target, string? scheduled) = EndpointOf(address, port);
            string[] owners = scheduled is null ? [.. nodes().Where(n => Has(n, target.Address)).Select(static n => n.Name)] : [scheduled];
            if (owners is [var owner] && tunnelled.Contains(owner))
            {
                if (direct is null || scheduled is not null || kind == BackendKind.InCluster)
                {
                    return await tunnels.ConnectAsync(owner, target, cancellation);
                }

                if (kind == BackendKind.VerifiedServer)
                {
                    return await TryAsync(direct, address, port, cancellation) ?? await tunnels.ConnectAsync(owner, target, cancellation);
                }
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

    /// <returns>Null if the address refuses or does not answer soon.</returns>
    private async Task<Stream?> TryAsync(IBackendNetwork network, IPAddress address, int port, CancellationToken cancellation)
    {
        using CancellationTokenSource late = new(DirectMax, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
        try
        {
            return await network.ConnectAsync(address, port, either.Token);
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException && !cancellation.IsCancellationRequested)
        {
            return null;
        }
    }

    /// <summary>A ready endpoint with its node if the address is a Service's and it has one; otherwise the address itself.</summary>
    private (IPEndPoint Target, string? Node) EndpointOf(IPAddress address, int port)
    {
        string text = address.ToString();
        if (services().FirstOrDefault(s => s.Spec.Text("clusterIP") == text) is { } service
            && endpoints.TryNext(service, port) is { } endpoint && IPAddress.TryParse(endpoint.Address, out IPAddress? pod))
        {
            return (new IPEndPoint(pod, endpoint.Port), endpoint.Node.Length > 0 ? endpoint.Node : null);
        }

        return (new IPEndPoint(address, port), null);
    }
}
