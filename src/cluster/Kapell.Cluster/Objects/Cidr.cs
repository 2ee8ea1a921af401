using System.Buffers.Binary;
using System.Net;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Objects;

/// <summary>
/// Arithmetic on ranges, for the addresses that <c>up</c> must know before the cluster runs. Of a dual-stack pair the primary range counts.
/// </summary>
internal static class Cidr
{
    /// <summary>The prefix lengths of a node's pod CIDRs.</summary>
    public const int NodeBits = 24, Ipv6NodeBits = 64;

    private const int VxlanIdMax = (1 << 24) - 1;

    /// <summary>The address at an offset from the range's base. Offset 1 of the service CIDR is the service <c>kubernetes</c>.</summary>
    public static string Address(string cidr, uint offset)
    {
        byte[] bytes = Parse(cidr).BaseAddress.GetAddressBytes();
        Span<byte> last = bytes.AsSpan(^4);
        BinaryPrimitives.WriteUInt32BigEndian(last, BinaryPrimitives.ReadUInt32BigEndian(last) + offset);
        return new IPAddress(bytes).ToString();
    }

    /// <summary>
    /// The VXLAN id of a range: its first 24 bits, or for IPv6 a remainder of the first 64. Clusters on one machine have different ranges,
    /// and so different ids.
    /// </summary>
    public static int Number(string cidr)
    {
        byte[] bytes = Parse(cidr).BaseAddress.GetAddressBytes();
        return bytes.Length == 4 ? (bytes[0] << 16) | (bytes[1] << 8) | bytes[2]
            : (int)(BinaryPrimitives.ReadUInt64BigEndian(bytes) % VxlanIdMax) + 1;
    }

    /// <summary>The first /24 or /64 of each of the cluster's ranges: what the controller manager gives to the first node.</summary>
    public static string FirstNodeRange(string cidrs) => DualStack.Map(cidrs,
        static cidr => Address(cidr, 0) + "/" + Math.Max(DualStack.HasIpv6(cidr) ? Ipv6NodeBits : NodeBits, Parse(cidr).PrefixLength));

    private static IPNetwork Parse(string cidr) => IPNetwork.TryParse(DualStack.Primary(cidr), out IPNetwork network) ? network
        : throw new UpException($"\"{cidr}\" is not a CIDR", "write it like 10.244.0.0/16");
}
