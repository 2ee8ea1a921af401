using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Kapell.TestKit;
using Kapell.Transport.Names;

namespace Kapell.Consul.Tests;

/// <summary>One DNS response as it came, without a retry over TCP.</summary>
/// <param name="Others">The authority and additional records.</param>
internal sealed record DnsExchange(DnsCode Code, bool IsTruncated, DnsRecord[] Answers, DnsRecord[] Others)
{
    private const int HeaderBytes = 12, ExtensionBytes = 11;

    /// <param name="transport">tcp, edns, or udp for 512 bytes.</param>
    public static async Task<DnsExchange> AskAsync(TestAgent agent, string name, DnsType type, string transport = "tcp")
    {
        byte[] query = DnsWriter.Question(1, name, type), question = query[HeaderBytes..^ExtensionBytes];
        query = transport == "udp" ? [.. query[..10], 0, 0, .. question] : query;
        byte[] message = await SendAsync(agent.DnsPort, query, transport == "tcp").WaitAsync(Wait.Deadline);
        Assert.Equal(question, message.AsSpan(HeaderBytes, question.Length).ToArray());

        // DnsReader skips additional records, so they are counted as authority.
        int others = BinaryPrimitives.ReadUInt16BigEndian(message.AsSpan(8)) + BinaryPrimitives.ReadUInt16BigEndian(message.AsSpan(10));
        BinaryPrimitives.WriteUInt16BigEndian(message.AsSpan(8), (ushort)others);
        (DnsAnswer answer, bool isTruncated) = DnsReader.Answer(message, 1);
        return new DnsExchange(answer.Code, isTruncated, [.. answer.Answers], [.. answer.Authority.Where(r => r.Type != DnsType.Opt)]);
    }

    public static string Show(IEnumerable<DnsRecord> records) => string.Join("; ", records.Select(static record =>
        $"{record.Name} {record.Seconds} {record.Type} " + record.Data switch
        {
            AddressData address => $"{address.Address}",
            ServiceData service => $"{service.Priority} {service.Weight} {service.Port} {service.Target}",
            NameData name => name.Target,
            ZoneData zone => $"{zone.Server} {zone.Contact} {zone.NegativeSeconds}",
            OpaqueData text => Encoding.UTF8.GetString(text.Bytes.AsSpan(1)),
            _ => $"{record.Data}",
        }).Distinct().Order(StringComparer.Ordinal));

    private static async Task<byte[]> SendAsync(int port, byte[] query, bool isTcp)
    {
        using Socket socket = new(AddressFamily.InterNetwork, isTcp ? SocketType.Stream : SocketType.Dgram, ProtocolType.Unspecified);
        await socket.ConnectAsync(IPAddress.Loopback, port);
        await socket.SendAsync(isTcp ? [0, (byte)query.Length, .. query] : query);
        byte[] buffer = new byte[4096];
        if (!isTcp)
        {
            return buffer[..await socket.ReceiveAsync(buffer)];
        }

        await using NetworkStream stream = new(socket);
        await stream.ReadExactlyAsync(buffer.AsMemory(0, 2));
        byte[] message = new byte[BinaryPrimitives.ReadUInt16BigEndian(buffer)];
        await stream.ReadExactlyAsync(message);
        return message;
    }
}
