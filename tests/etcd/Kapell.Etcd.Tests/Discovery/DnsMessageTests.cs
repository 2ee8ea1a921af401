using System.Net;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Etcd.Server.Discovery;
using Kapell.Transport.Names;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Etcd.Tests.Discovery;

public sealed class DnsMessageTests
{
    private const string Name = "_etcd-server._tcp.example.com";
    private const int OptBytes = 11; // the EDNS record at the end of a query

    // Builds a response with two SRV answers. Their names, and the end of the second target, are compression pointers into the question.
    private static byte[] Answer(byte[] question)
    {
        List<byte> message = [.. question[..^OptBytes]];
        message[11] = 0;
        message[2] = 0x81;
        message[3] = 0x80;
        message[7] = 2;
        byte[] first = [0, 1, 0, 20, 0x09, 0x4c, 2, (byte)'n', (byte)'1', 0];
        byte[] second = [0, 2, 0, 0, 0x09, 0x4d, 2, (byte)'n', (byte)'2', 0xc0, 12 + 13 + 5];
        foreach (byte[] data in new[] { first, second })
        {
            message.AddRange([0xc0, 12, 0, 33, 0, 1, 0, 0, 0, 60, 0, (byte)data.Length]);
            message.AddRange(data);
        }

        return [.. message];
    }

    [Fact]
    public async Task Records_with_compressed_names_are_read() =>
        Assert.Equal([new ServiceData(1, 20, 2380, "n1"), new ServiceData(2, 0, 2381, "n2.example.com")], await LookUpAsync(code: 0));

    [Fact]
    public void An_answer_to_another_question_does_not_match()
    {
        byte[] answer = Answer(DnsWriter.Question(1, Name, DnsType.Srv));
        Assert.False(DnsQuery.Answers(answer, DnsWriter.Question(2, Name, DnsType.Srv)));
        Assert.False(DnsQuery.Answers(answer, DnsWriter.Question(1, "_etcd-client._tcp.example.com", DnsType.Srv)));
    }

    [Fact]
    public async Task NXDOMAIN_is_reported_as_no_such_host() =>
        Assert.Equal($"lookup {Name}: no such host", (await Assert.ThrowsAsync<IOException>(() => LookUpAsync(code: 3))).Message);

    [Fact]
    public void Pointer_loops_and_truncated_messages_are_refused()
    {
        byte[] question = DnsWriter.Question(1, Name, DnsType.Srv);
        byte[] circle = Answer(question);
        int first = question.Length - OptBytes;
        circle[first + 1] = (byte)first;
        Assert.Throws<DnsFormatException>(() => DnsReader.Answer(circle, 1));
        byte[] whole = Answer(question);
        for (int length = first; length < whole.Length; length++)
        {
            byte[] cut = whole[..length];
            Assert.Throws<DnsFormatException>(() => DnsReader.Answer(cut, 1));
        }
    }

    [Theory]
    [InlineData("a..b")]
    [InlineData("")]
    public Task An_invalid_name_is_refused(string name) =>
        Assert.ThrowsAsync<FormatException>(() => new DnsClient([], new Prng(1), TimeProvider.System).SrvAsync(name, default));

    [Fact]
    public void Name_servers_are_read_from_resolv_conf() => Assert.Equal(
        ["10.0.0.2:53", "[2001:db8::1]:53"],
        DnsClient.ServersOf(["# nameserver 10.0.0.1", "search example.com", "nameserver 10.0.0.2", "nameserver\t2001:db8::1"])
            .Select(static s => s.ToString()));

    private static async Task<IReadOnlyList<ServiceData>> LookUpAsync(byte code)
    {
        using UdpClient server = new(new IPEndPoint(IPAddress.Loopback, 0));
        DnsClient client = new([(IPEndPoint)server.Client.LocalEndPoint!], new Prng(1), new FakeTimeProvider());
        Task<IReadOnlyList<ServiceData>> found = client.SrvAsync(Name, default);
        UdpReceiveResult query = await server.ReceiveAsync();
        byte[] answer = Answer(query.Buffer);
        answer[3] |= code;
        await server.SendAsync("a stray datagram"u8.ToArray(), query.RemoteEndPoint);
        await server.SendAsync(answer, query.RemoteEndPoint);
        return await found;
    }
}
