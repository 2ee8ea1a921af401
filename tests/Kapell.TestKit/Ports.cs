using System.Net;
using System.Net.Sockets;

namespace Kapell.TestKit;

/// <summary>
/// Allocates ports for servers that need their number before they start. Prefer port 0 where the server can report what it got.
/// </summary>
public static class Ports
{
    // The range lies between the fixed ports of the shell tests, and below those of kapell lab, node ports and ephemeral ports.
    private const int First = 13_400;
    private const int Count = 3_000;

    // An abstract Unix socket reserves each number against other test processes, also while its server is down. Like a port, its name
    // belongs to the network namespace, and the kernel frees it when the process ends.
    private static readonly List<Socket> Reservations = [];
    private static readonly Lock Gate = new();
    private static int _next = Random.Shared.Next(Count);

    /// <summary>Returns a port that is free for TCP and UDP. No test gets it again while this process lives.</summary>
    public static int Next() => Consecutive(1);

    /// <summary>Allocates <paramref name="count"/> ports in a row, and returns the first.</summary>
    public static int Consecutive(int count)
    {
        lock (Gate)
        {
            int found = 0;
            for (int attempt = 0; attempt < Count; attempt++)
            {
                int port = First + (_next++ % Count);
                if (port == First)
                {
                    found = 0;
                }

                found = TryReserve(port) ? found + 1 : 0;
                if (found == count)
                {
                    return port - count + 1;
                }
            }
        }

        throw new InvalidOperationException($"No {count} consecutive ports are free from {First} to {First + Count - 1}.");
    }

    private static bool TryReserve(int port)
    {
        Socket reservation = new(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
        try
        {
            reservation.Bind(new UnixDomainSocketEndPoint($"\0kapell-test-port-{port}"));
            using Socket tcp = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
            tcp.Bind(new IPEndPoint(IPAddress.Any, port));
            using Socket udp = new(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
            udp.Bind(new IPEndPoint(IPAddress.Any, port));
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
        {
            reservation.Dispose();
            return false;
        }

        Reservations.Add(reservation);
        return true;
    }
}
