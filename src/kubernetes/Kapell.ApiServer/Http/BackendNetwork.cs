using System.Net;
using System.Net.Sockets;
using Kapell.ApiServer.Subresources;
using Kapell.Transport.Sockets;

namespace Kapell.ApiServer.Http;

/// <summary>Resolves names and opens TCP connections with the operating system's network.</summary>
internal sealed class BackendNetwork : IBackendNetwork
{
    public async Task<IPAddress[]> ResolveAsync(string host, CancellationToken cancellation) =>
        IPAddress.TryParse(host, out IPAddress? address) ? [address] : await Dns.GetHostAddressesAsync(host, cancellation);

    public async Task<Stream> ConnectAsync(IPAddress address, int port, CancellationToken cancellation)
    {
        Socket socket = new(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            await socket.ConnectAsync(address, port, cancellation);
            return new NetworkStream(TcpKeepAlive.Enable(socket), ownsSocket: true);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }
}
