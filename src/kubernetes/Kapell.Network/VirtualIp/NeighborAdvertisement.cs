using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;

namespace Kapell.Network.VirtualIp;

/// <summary>An unsolicited neighbor advertisement (NDP, RFC 4861, 7.2.6): IPv6's counterpart of a gratuitous ARP request.</summary>
internal static class NeighborAdvertisement
{
    /// <summary>Receivers discard NDP messages with another hop limit.</summary>
    private const int HopLimit = 255;

    /// <summary>The ICMPv6 message. The kernel fills in the checksum.</summary>
    /// <param name="card">The 6-byte MAC address of this machine's interface.</param>
    public static byte[] Message(byte[] card, IPAddress address) =>
    [
        136, 0, 0, 0, // type, code, checksum
        0x20, 0, 0, 0, // the flag Override
        .. address.GetAddressBytes(),
        2, 1, .. card, // the option Target Link-Layer Address, of 8 bytes
    ];

    /// <summary>Sends the advertisement to the all-nodes multicast address of the interface's link.</summary>
    /// <exception cref="SocketException">The process may not open raw sockets, or the link is down.</exception>
    public static void Send(NetworkInterface card, IPAddress address)
    {
        using Socket socket = new(AddressFamily.InterNetworkV6, SocketType.Raw, ProtocolType.IcmpV6);
        socket.SetSocketOption(SocketOptionLevel.IPv6, SocketOptionName.MulticastTimeToLive, HopLimit);
        IPAddress allNodes = new(IPAddress.Parse("ff02::1").GetAddressBytes(), card.GetIPProperties().GetIPv6Properties().Index);
        socket.SendTo(Message(card.GetPhysicalAddress().GetAddressBytes(), address), new IPEndPoint(allNodes, 0));
    }
}
