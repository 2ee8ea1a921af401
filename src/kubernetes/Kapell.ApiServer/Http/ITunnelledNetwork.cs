using System.Net;
using System.Net.Sockets;
using Kapell.ApiServer.Subresources;

namespace Kapell.ApiServer.Http;

/// <summary>Decides whether a node that reports an address as its own gets the connections to it.</summary>
internal enum BackendKind
{
    /// <summary>A kubelet, a pod or a Service: the node gets them.</summary>
    InCluster,

    /// <summary>A webhook or issuer with a checked certificate: only if a direct dial fails, or the node could block it.</summary>
    VerifiedServer,

    /// <summary>A webhook without one: never, because the node could answer in its place.</summary>
    UnverifiedServer,
}

/// <summary>A network in which some addresses are reached through nodes.</summary>
internal interface ITunnelledNetwork : IBackendNetwork
{
    /// <summary>Connects to a server by its name, in a network with or without tunnels.</summary>
    static async ValueTask<Stream> DialAsync(
        IBackendNetwork network, string host, int port, BackendKind kind, CancellationToken cancellation)
    {
        IPAddress[] addresses = await network.ResolveAsync(host, cancellation);
        IPAddress address = addresses.FirstOrDefault() ?? throw new SocketException((int)SocketError.HostNotFound);
        return network is ITunnelledNetwork tunnelled
            ? await tunnelled.ConnectAsync(address, port, kind, cancellation)
            : await network.ConnectAsync(address, port, cancellation);
    }

    Task<Stream> ConnectAsync(IPAddress address, int port, BackendKind kind, CancellationToken cancellation);
}
