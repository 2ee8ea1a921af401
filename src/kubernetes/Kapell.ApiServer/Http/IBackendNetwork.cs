using System.Net;

namespace Kapell.ApiServer.Subresources;

/// <summary>DNS resolution and TCP connections to the API server's backends: kubelets, pods, services and webhooks.</summary>
public interface IBackendNetwork
{
    /// <summary>Resolves a host name or IP literal to its addresses.</summary>
    Task<IPAddress[]> ResolveAsync(string host, CancellationToken cancel);

    /// <summary>Opens a TCP connection. The caller disposes the stream.</summary>
    Task<Stream> ConnectAsync(IPAddress address, int port, CancellationToken cancel);
}
