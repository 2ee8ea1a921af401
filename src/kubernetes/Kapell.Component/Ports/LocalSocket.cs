using System.Net.Sockets;

namespace Kapell.Component.Ports;

/// <summary>HTTP over a Unix domain socket, as used by container runtimes, CSI drivers and plugins.</summary>
public static class LocalSocket
{
    /// <summary>Creates an HTTP handler that connects to the socket, whatever host a request names.</summary>
    /// <param name="path">The socket's path. A leading NUL character denotes an abstract socket.</param>
    public static SocketsHttpHandler Open(string path)
    {
        UnixDomainSocketEndPoint address = new(path);
        return new SocketsHttpHandler
        {
            UseProxy = false,
            ConnectCallback = async (_, cancellation) =>
            {
                Socket socket = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
                try
                {
                    await socket.ConnectAsync(address, cancellation);
                    return new NetworkStream(socket, ownsSocket: true);
                }
                catch
                {
                    socket.Dispose();
                    throw;
                }
            },
        };
    }
}
