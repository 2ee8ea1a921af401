using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;

namespace Kapell.Network.VirtualIp;

/// <summary>A gratuitous ARP request (RFC 5227), which updates the neighbours' ARP caches after the address has moved.</summary>
internal static class ArpAnnouncement
{
    private const ushort Arp = 0x0806;

    /// <summary>The ARP EtherType in network byte order, as packet sockets expect it.</summary>
    public static ProtocolType Protocol => (ProtocolType)(BitConverter.IsLittleEndian ? BinaryPrimitives.ReverseEndianness(Arp) : Arp);

    /// <param name="card">The 6-byte MAC address of this machine's interface.</param>
    public static byte[] Frame(byte[] card, IPAddress address)
    {
        byte[] ip = address.GetAddressBytes();
        return
        [
            0xff, 0xff, 0xff, 0xff, 0xff, 0xff, .. card, 0x08, 0x06, // Ethernet header: broadcast, source MAC, EtherType ARP
            0, 1, 0x08, 0, 6, 4, 0, 1, // ARP header: Ethernet, IPv4, address lengths, request
            .. card, .. ip, 0, 0, 0, 0, 0, 0, .. ip, // sender and target are the same address
        ];
    }

    /// <summary>An interface as the target of a packet socket: <c>struct sockaddr_ll</c> of Linux.</summary>
    internal sealed class CardEndPoint(int index) : EndPoint
    {
        private const int Bytes = 20, ProtocolAt = 2, IndexAt = 4, LengthAt = 11;

        public override AddressFamily AddressFamily => AddressFamily.Packet;

        public override SocketAddress Serialize()
        {
            SocketAddress all = new(AddressFamily.Packet, Bytes);
            (all[ProtocolAt], all[ProtocolAt + 1]) = (Arp >> 8, Arp & 0xff);
            byte[] number = BitConverter.GetBytes(index);
            for (int i = 0; i < number.Length; i++)
            {
                all[IndexAt + i] = number[i];
            }

            all[LengthAt] = 6;
            for (int i = LengthAt + 1; i < LengthAt + 7; i++)
            {
                all[i] = 0xff;
            }

            return all;
        }
    }
}
