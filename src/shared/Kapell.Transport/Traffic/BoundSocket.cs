using System.Net;
using System.Net.Sockets;

namespace Kapell.Transport.Traffic;

/// <summary>Creates the sockets on which visitors arrive.</summary>
internal static class BoundSocket
{
    /// <summary>Binds a TCP socket. The wildcard of IPv6 takes IPv4 too.</summary>
    /// <exception cref="SocketException">The address is in use, or not this machine's.</exception>
    public static Socket Create(IPEndPoint address)
    {
        Socket socket = new(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            if (address.Address.Equals(IPAddress.IPv6Any))
            {
                socket.DualMode = true;
            }

            socket.Bind(address);
            return socket;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }
}
