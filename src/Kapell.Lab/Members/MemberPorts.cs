using System.Net;
using System.Net.Sockets;

namespace Kapell.Lab.Members;

/// <summary>Finds a range of free loopback ports for the members of one lab.</summary>
public static class MemberPorts
{
    // The range is below the ephemeral port ranges of Linux, macOS and Windows.
    private const int First = 20_000;
    private const int Last = 32_000;

    /// <summary>Returns the first of <paramref name="count"/> consecutive free ports.</summary>
    /// <exception cref="LabException">No range of that many free ports exists.</exception>
    public static int FindRange(int count)
    {
        HashSet<int> taken = [.. System.Net.NetworkInformation.IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpListeners()
            .Select(static e => e.Port)];
        for (int first = First; first + count <= Last; first += count)
        {
            int[] range = [.. Enumerable.Range(first, count)];
            if (!range.Any(taken.Contains) && Array.TrueForAll(range, IsFree))
            {
                return first;
            }
        }

        throw new LabException($"no {count} ports in a row are free between {First} and {Last}", "end other labs with kapell lab down");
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
