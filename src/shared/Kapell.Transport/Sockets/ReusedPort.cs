using System.Net;
using System.Net.Sockets;
using Kapell.Base;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;

namespace Kapell.Transport.Sockets;

/// <summary>SO_REUSEPORT: several processes listen on one port, and the kernel spreads the connections among them (socket(7)).</summary>
internal static class ReusedPort
{
    // .NET has no constant for SO_REUSEPORT.
    private static readonly (int Level, int Name) ReusePort = OperatingSystem.IsMacOS() ? (0xFFFF, 0x200) : (1, 15);

    /// <exception cref="FlagException">The operating system does not support port reuse.</exception>
    public static void Allow(SocketTransportOptions sockets, bool allow)
    {
        if (allow && OperatingSystem.IsWindows())
        {
            throw new FlagException("--socket-reuse-port: port reuse is not supported on Windows");
        }

        if (allow)
        {
            sockets.CreateBoundListenSocket = Bind;
        }
    }

    private static Socket Bind(EndPoint endPoint)
    {
        if (endPoint is not IPEndPoint address)
        {
            return SocketTransportOptions.CreateDefaultBoundListenSocket(endPoint);
        }

        Socket socket = new(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            if (address.Address.Equals(IPAddress.IPv6Any))
            {
                socket.DualMode = true; // Matches Kestrel's default listen socket.
            }

            socket.SetRawSocketOption(ReusePort.Level, ReusePort.Name, BitConverter.GetBytes(1));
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
