using System.Net;
using System.Net.Sockets;

namespace Kapell.Transport.Sockets;

/// <summary>Chooses ports for servers that need their number before they listen.</summary>
internal static class EphemeralPorts
{
    private const int ReservationsMax = 256;
    private static readonly Lock Gate = new(); // guards Reservations
    private static readonly Queue<Socket> Reservations = [];

    /// <summary>
    /// Returns a free TCP port. On Linux it stays bound, so that the kernel chooses it for no other socket; a server with SO_REUSEADDR,
    /// which .NET sets, can still listen on it. Other systems would refuse that server.
    /// </summary>
    public static int Reserve()
    {
        Socket socket = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        socket.Bind(new IPEndPoint(IPAddress.Any, 0));
        int port = ((IPEndPoint)socket.LocalEndPoint!).Port;
        lock (Gate)
        {
            Reservations.Enqueue(socket);
            if (!OperatingSystem.IsLinux() || Reservations.Count > ReservationsMax)
            {
                Reservations.Dequeue().Dispose();
            }
        }

        return port;
    }
}
