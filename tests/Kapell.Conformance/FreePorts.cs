using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;

namespace Kapell.Conformance;

/// <summary>
/// Allocates loopback ports for child processes that need their port before they start. The ports are outside the ephemeral range, where an
/// outgoing connection or a bind to port 0 could take one in the meantime.
/// </summary>
internal static class FreePorts
{
    // Linux's ephemeral ports start at 32768 (ip_local_port_range), and Kubernetes' node ports at 30000.
    private const int First = 20_000;
    private const int Count = 10_000;

    // A UDP socket on each returned port reserves the number against other processes of these tests, which would find the TCP port free
    // while its member starts or is down.
    private static readonly ConcurrentQueue<UdpClient> Reservations = new();

    // A random start makes collisions with a concurrent test run unlikely.
    private static int _next = Random.Shared.Next(Count);

    /// <summary>Returns a port that is not in use. No port is returned twice.</summary>
    public static int Next()
    {
        for (int attempt = 0; attempt < Count; attempt++)
        {
            int port = First + (int)((uint)Interlocked.Increment(ref _next) % Count);
            try
            {
                Reservations.Enqueue(new UdpClient(new IPEndPoint(IPAddress.Loopback, port)));
                using TcpListener listener = new(IPAddress.Loopback, port);
                listener.Start();
                return port;
            }
            catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
            {
                // The port is in use: try the next one.
            }
        }

        throw new InvalidOperationException($"somebody listens on every port from {First} to {First + Count - 1} of the loopback");
    }
}
