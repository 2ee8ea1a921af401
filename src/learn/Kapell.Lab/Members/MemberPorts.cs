using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;

namespace Kapell.Lab.Members;

/// <summary>Finds a range of free loopback ports for the members of one lab.</summary>
public static class MemberPorts
{
    // The range is below the ephemeral port ranges of Linux, macOS and Windows.
    private const int First = 20_000;
    private const int Last = 32_000;
    private static readonly ConcurrentQueue<Socket> Reservations = new(); // held until the process ends

    /// <summary>Returns the first of <paramref name="count"/> consecutive free ports.</summary>
    /// <exception cref="LabException">No range of that many free ports exists.</exception>
    public static int FindRange(int count)
    {
        HashSet<int> taken = [.. System.Net.NetworkInformation.IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpListeners()
            .Select(static e => e.Port)];
        for (int first = First; first + count <= Last; first += count)
        {
            int[] range = [.. Enumerable.Range(first, count)];
            if (!range.Any(taken.Contains) && Array.TrueForAll(range, static port => TryReserve(port) && IsFree(port)))
            {
                return first;
            }
        }

        throw new LabException($"no {count} ports in a row are free between {First} and {Last}", "end other labs with kapell lab down");
    }

    /// <summary>
    /// Reserves a port against other labs, which would find it free while its member starts or is killed. Only Linux has abstract sockets.
    /// </summary>
    private static bool TryReserve(int port)
    {
        if (!OperatingSystem.IsLinux())
        {
            return true;
        }

        Socket name = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            name.Bind(new UnixDomainSocketEndPoint($"\0kapell-lab-port-{port}"));
            Reservations.Enqueue(name);
            return true;
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
        {
            name.Dispose();
            return false;
        }
    }

    private static bool IsFree(int port)
    {
        try
        {
            using TcpListener probe = new(IPAddress.Loopback, port);
            probe.Start();
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}
