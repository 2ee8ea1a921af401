using System.Buffers;
using System.Net.Security;
using Kapell.Transport.Tls;
using Xunit;

namespace Kapell.Kube.Tests.Gateways;

/// <summary>Reads the server name from a real client's first message: whole, in fragments, cut short and damaged.</summary>
public sealed class ClientHelloTests
{
    [Fact]
    public async Task The_name_is_found_once_the_message_is_complete()
    {
        byte[] hello = await HelloAsync();
        byte[] fragments = [.. hello[5..].Chunk(50).SelectMany(static part => (byte[])[22, 3, 1, 0, (byte)part.Length, .. part])];
        foreach (byte[] sent in (byte[][])[hello, fragments])
        {
            Assert.Equal("shop.example", NameIn(sent));
            Assert.All(Enumerable.Range(0, sent.Length), length => Assert.Null(NameIn(sent[..length])));
        }

        Assert.Equal("", NameIn("GET / HTTP/1.1"u8.ToArray()));
    }

    [Fact]
    public async Task A_damaged_message_throws_nothing()
    {
        byte[] hello = await HelloAsync();
        Assert.All(Enumerable.Range(0, 2 * hello.Length), i => Assert.Null(
            Record.Exception(() => NameIn([.. hello[..(i / 2)], (byte)(i % 2 * 255), .. hello[((i / 2) + 1)..]]))));
    }

    private static string? NameIn(byte[] bytes) => ClientHello.ServerName(new ReadOnlySequence<byte>(bytes));

    private static async Task<byte[]> HelloAsync()
    {
        using MemoryStream wire = new();
        await using SslStream client = new(wire);
        await Assert.ThrowsAsync<IOException>(() => client.AuthenticateAsClientAsync("shop.example"));
        return wire.ToArray();
    }
}
