using System.Net;
using System.Net.Sockets;

namespace Kapell.Network.Proxy;

/// <summary>
/// Deletes the conntrack entries of TCP connections whose handshake the kernel has missed. The program conntrack does not show that, so
/// this asks by netlink. The numbers are those of linux/netfilter/nfnetlink_conntrack.h.
/// </summary>
internal static class MidstreamFlows
{
    private const int HeaderBytes = 16, FamilyBytes = 4, AttributeBytes = 4;
    private const ushort Error = 2, Done = 3, Get = 0x101, Delete = 0x102;
    private const ushort Request = 1, Dump = 0x300, Nested = 0x8000, TypeMask = 0x3FFF;
    private const int OriginalTuple = 1, Addresses = 1, ProtocolInfo = 4, Tcp = 1, OriginalFlags = 4, Zone = 18;

    /// <summary>The kernel checks no windows of such a connection, because it does not know their scale.</summary>
    private const byte Liberal = 8;

    /// <exception cref="SocketException">The kernel refuses, or does not answer.</exception>
    public static void Forget(Func<IPAddress, bool> isOwn)
    {
        using Socket socket = NetfilterSocket.Open(groups: 0);
        socket.ReceiveTimeout = 10_000;
        foreach (byte[] entry in List(socket).Where(entry => IsMidstream(entry) && AddressesOf(entry).Any(isOwn)).ToArray())
        {
            // An entry that has ended meanwhile gets an error, which nobody needs to read.
            byte[] attributes = entry[FamilyBytes..];
            byte[] zone = Find(attributes, Zone) is [_, _] id ? Attribute(Zone, [.. id, 0, 0], id.Length) : [];
            byte[] tuple = Find(attributes, OriginalTuple);
            socket.Send(Message(Delete, Request, family: entry[0], [.. Attribute(OriginalTuple | Nested, tuple, tuple.Length), .. zone]));
        }
    }

    private static bool IsMidstream(byte[] entry) =>
        Find(Find(Find(entry[FamilyBytes..], ProtocolInfo), Tcp), OriginalFlags) is [var flags, ..] && (flags & Liberal) != 0;

    private static IEnumerable<IPAddress> AddressesOf(byte[] entry) =>
        Attributes(Find(Find(entry[FamilyBytes..], OriginalTuple), Addresses)).Select(static address => new IPAddress(address.Value));

    /// <returns>Each entry's family and attributes.</returns>
    private static IEnumerable<byte[]> List(Socket socket)
    {
        byte[] buffer = new byte[64 << 10];
        socket.Send(Message(Get, Request | Dump, family: 0, []));
        while (true)
        {
            int end = socket.Receive(buffer);
            for (int at = 0; at < end; at += Aligned(BitConverter.ToInt32(buffer, at)))
            {
                switch (BitConverter.ToUInt16(buffer, at + 4))
                {
                    case Done:
                        yield break;
                    case Error:
                        throw new SocketException(
                            (int)SocketError.AccessDenied, $"netlink: error {-BitConverter.ToInt32(buffer, at + HeaderBytes)}");
                    default:
                        yield return buffer[(at + HeaderBytes)..(at + BitConverter.ToInt32(buffer, at))];
                        break;
                }
            }
        }
    }

    private static IEnumerable<(int Type, byte[] Value)> Attributes(byte[] all)
    {
        for (int at = 0; at < all.Length; at += Aligned(BitConverter.ToUInt16(all, at)))
        {
            yield return (BitConverter.ToUInt16(all, at + 2) & TypeMask, all[(at + AttributeBytes)..(at + BitConverter.ToUInt16(all, at))]);
        }
    }

    /// <returns>Empty if there is no such attribute.</returns>
    private static byte[] Find(byte[] all, int type) => Attributes(all).FirstOrDefault(one => one.Type == type).Value ?? [];

    private static byte[] Attribute(int type, byte[] padded, int length) =>
        [.. BitConverter.GetBytes((ushort)(AttributeBytes + length)), .. BitConverter.GetBytes((ushort)type), .. padded];

    private static byte[] Message(ushort type, ushort flags, byte family, byte[] attributes) =>
    [
        .. BitConverter.GetBytes(HeaderBytes + FamilyBytes + attributes.Length), .. BitConverter.GetBytes(type),
        .. BitConverter.GetBytes(flags), .. new byte[8], family, 0, 0, 0, .. attributes,
    ];

    private static int Aligned(int length) => (length + 3) & ~3;
}
