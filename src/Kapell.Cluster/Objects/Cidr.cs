using System.Net;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Objects;

/// <summary>Arithmetic on IPv4 ranges, for the addresses that <c>up</c> must know before the cluster runs.</summary>
internal static class Cidr
{
    /// <summary>The address at an offset from the range's base. Offset 1 of the service CIDR is the service <c>kubernetes</c>.</summary>
    public static string Address(string cidr, uint offset)
    {
        IPNetwork network = Parse(cidr);
        byte[] bytes = network.BaseAddress.GetAddressBytes();
        uint value = ((uint)bytes[0] << 24 | (uint)bytes[1] << 16 | (uint)bytes[2] << 8 | bytes[3]) + offset;
        return new IPAddress([(byte)(value >> 24), (byte)(value >> 16), (byte)(value >> 8), (byte)value]).ToString();
    }

    /// <summary>
    /// The first 24 bits of a range, used as VXLAN id. Clusters on one machine have different ranges, and so different ids.
    /// </summary>
    public static int Number(string cidr)
    {
        byte[] bytes = Parse(cidr).BaseAddress.GetAddressBytes();
        return (bytes[0] << 16) | (bytes[1] << 8) | bytes[2];
    }

    /// <summary>The first /24 of the cluster's range: what the controller manager gives to the first node.</summary>
    public static string FirstNodeRange(string cidr) => Address(cidr, 0) + "/" + Math.Max(24, Parse(cidr).PrefixLength);

    private static IPNetwork Parse(string cidr) =>
        IPNetwork.TryParse(cidr, out IPNetwork network)
            && network.BaseAddress.AddressFamily == System.Net.Sockets.AddressFamily.InterNetwork
            ? network
            : throw new UpException($"\"{cidr}\" is not an IPv4 CIDR", "write it like 10.244.0.0/16");
}
