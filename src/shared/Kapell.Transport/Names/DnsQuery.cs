using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;

namespace Kapell.Transport.Names;

/// <summary>Sends one query to one DNS server: over UDP, and over TCP if the response is truncated.</summary>
internal static class DnsQuery
{
    private const int HeaderBytes = 12, TypeAndClassBytes = 4;
    private const byte ResponseFlag = 0x80, TruncatedFlag = 0x02; // in the header's third byte

    /// <param name="cancellation">Must have a deadline: a lost datagram is not sent again.</param>
    /// <exception cref="DnsFormatException">The response is malformed.</exception>
    public static async Task<DnsAnswer> SendAsync(IPEndPoint server, ushort id, string name, DnsType type, CancellationToken cancellation)
    {
        byte[] query = DnsWriter.Question(id, name.ToLowerInvariant(), type);
        byte[] response = await OverUdpAsync(server, query, cancellation);
        if ((response[2] & TruncatedFlag) != 0)
        {
            response = await OverTcpAsync(server, query, cancellation);
        }

        return DnsReader.Answer(response, id).Answer;
    }

    /// <summary>True if the message is a response with the query's ID and question (RFC 5452 §9.1).</summary>
    public static bool Answers(ReadOnlySpan<byte> message, ReadOnlySpan<byte> query)
    {
        if (message.Length < HeaderBytes || !message.StartsWith(query[..2]) || (message[2] & ResponseFlag) == 0)
        {
            return false;
        }

        int end = HeaderBytes;
        while (query[end] != 0)
        {
            end += 1 + query[end];
        }

        bool isBareError = message.Length == HeaderBytes && (DnsCode)(message[3] & 0xf) is not (DnsCode.NoError or DnsCode.NoSuchName);
        return isBareError || message[HeaderBytes..].StartsWith(query[HeaderBytes..(end + 1 + TypeAndClassBytes)]);
    }

    private static async Task<byte[]> OverUdpAsync(IPEndPoint server, byte[] query, CancellationToken cancellation)
    {
        using Socket socket = new(server.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
        await socket.ConnectAsync(server, cancellation);
        await socket.SendAsync(query, cancellation);
        byte[] buffer = new byte[ushort.MaxValue];
        while (true)
        {
            int length = await socket.ReceiveAsync(buffer, cancellation);
            if (Answers(buffer.AsSpan(0, length), query))
            {
                return buffer[..length];
            }
        }
    }

    private static async Task<byte[]> OverTcpAsync(IPEndPoint server, byte[] query, CancellationToken cancellation)
    {
        using Socket socket = new(server.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync(server, cancellation);
        await using NetworkStream stream = new(socket);
        byte[] length = new byte[2];
        BinaryPrimitives.WriteUInt16BigEndian(length, (ushort)query.Length);
        await stream.WriteAsync((byte[])[.. length, .. query], cancellation);
        await stream.ReadExactlyAsync(length, cancellation);
        byte[] message = new byte[BinaryPrimitives.ReadUInt16BigEndian(length)];
        await stream.ReadExactlyAsync(message, cancellation);
        if (!Answers(message, query))
        {
            throw new DnsFormatException("the response is to another query");
        }

        return message;
    }
}
