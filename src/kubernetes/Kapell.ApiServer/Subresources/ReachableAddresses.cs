using System.Net;
using System.Net.Sockets;

namespace Kapell.ApiServer.Subresources;

/// <summary>Distinguishes unicast addresses from loopback, link-local, multicast, broadcast and unspecified ones.</summary>
internal static class ReachableAddresses
{
    /// <summary>Like Go's net.IP.IsGlobalUnicast, which is also true for private ranges.</summary>
    public static bool IsGlobalUnicast(IPAddress address)
    {
        IPAddress plain = address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address;
        if (IPAddress.IsLoopback(plain) || plain.Equals(IPAddress.Any) || plain.Equals(IPAddress.IPv6Any)
            || plain.Equals(IPAddress.Broadcast))
        {
            return false;
        }

        byte[] bytes = plain.GetAddressBytes();
        return plain.AddressFamily == AddressFamily.InterNetwork
            ? bytes[0] is < 224 or > 239 && !(bytes[0] == 169 && bytes[1] == 254)
            : !plain.IsIPv6Multicast && !plain.IsIPv6LinkLocal;
    }
}
