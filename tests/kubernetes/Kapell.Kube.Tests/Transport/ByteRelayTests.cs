using System.Net;
using System.Net.Sockets;
using Kapell.TestKit;
using Kapell.Transport.Relays;
using Kapell.Transport.Sockets;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Transport;

public sealed class ByteRelayTests : IDisposable
{
    private static readonly TimeSpan HalfClosedMax = TimeSpan.FromSeconds(30);
    private readonly FakeTimeProvider _time = new();
    private readonly List<Socket> _sockets = [];

    public void Dispose() => _sockets.ForEach(static socket => socket.Dispose());

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task An_answer_follows_the_half_close_of_its_request(int seed)
    {
        Random random = new(seed);
        (NetworkStream client, NetworkStream server, Task<bool> relay) = await StartAsync();
        foreach ((NetworkStream sender, NetworkStream receiver) in new[] { (client, server), (server, client) })
        {
            byte[] sent = new byte[random.Next(4 << 20)];
            random.NextBytes(sent);
            using MemoryStream received = new();
            Task receiving = receiver.CopyToAsync(received, random.Next(500, 5000));
            await sender.WriteAsync(sent);
            sender.Socket.Shutdown(SocketShutdown.Send);
            await receiving;
            Assert.True(received.ToArray().AsSpan().SequenceEqual(sent));
        }

        Assert.True(await relay);
    }

    [Fact]
    public async Task A_peer_that_stalls_after_a_half_close_is_cut_off()
    {
        (NetworkStream client, _, Task<bool> relay) = await StartAsync();
        client.Socket.Shutdown(SocketShutdown.Send);
        await Wait.UntilAsync(() =>
        {
            _time.Advance(HalfClosedMax);
            return relay.IsCompleted;
        });
        Assert.False(await relay);
    }

    [Fact]
    public async Task A_reset_ends_both_directions()
    {
        (_, NetworkStream server, Task<bool> relay) = await StartAsync();
        server.Socket.Close(timeout: 0);
        Assert.False(await relay.WaitAsync(Wait.Deadline));
    }

    private async Task<(NetworkStream Client, NetworkStream Server, Task<bool> Relay)> StartAsync()
    {
        (NetworkStream client, NetworkStream front) = await ConnectAsync();
        (NetworkStream back, NetworkStream server) = await ConnectAsync();
        return (client, server, ByteRelay.RunAsync(front, back, HalfClosedMax, _time, default));
    }

    private async Task<(NetworkStream Near, NetworkStream Far)> ConnectAsync()
    {
        using TcpListener listener = new(IPAddress.Loopback, 0);
        listener.Start();
        Socket near = new(SocketType.Stream, ProtocolType.Tcp);
        await near.ConnectAsync(listener.LocalEndpoint);
        Socket far = await Acceptor.NextAsync(listener.Server, _time, default);
        _sockets.AddRange(near, far);
        return (new NetworkStream(near), new NetworkStream(far));
    }
}
