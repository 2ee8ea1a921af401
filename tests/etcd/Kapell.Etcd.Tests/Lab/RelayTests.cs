using System.Net;
using System.Net.Sockets;
using System.Text;
using Kapell.Lab.Faults;
using Kapell.Lab.Members;
using Xunit;

namespace Kapell.Etcd.Tests.Lab;

/// <summary>Tests the relay in front of member b. Member b is an echo server, and member a is the caller.</summary>
public sealed class RelayTests : IAsyncDisposable
{
    private const string Hello = "GET /kapell/raft/stream/Urgent HTTP/1.1\r\nHost: b\r\nX-PeerURLs: http://127.0.0.1:1\r\n\r\n";
    private readonly LinkFaults _links = new();
    private readonly TcpListener _member = new(IPAddress.Loopback, 0);
    private readonly Relay _relay;
    private readonly int _port;
    private readonly Task _echo;

    public RelayTests()
    {
        _member.Start();
        _port = MemberPorts.FindRange(1);
        _relay = new Relay("b", _port, ((IPEndPoint)_member.LocalEndpoint).Port, _links,
            static url => url == "http://127.0.0.1:1" ? "a" : null, TimeProvider.System);
        _relay.Start();
        _echo = EchoAsync();
    }

    [Fact]
    public void A_port_that_nothing_listens_on_yet_is_not_given_out_twice() =>
        Assert.NotEqual(MemberPorts.FindRange(2), MemberPorts.FindRange(2));

    [Fact]
    public async Task The_relay_forwards_both_directions()
    {
        using TcpClient a = await ConnectAsync();
        Assert.Equal(Hello, await SayAsync(a, Hello));
        Assert.Equal("more", await SayAsync(a, "more"));
    }

    [Fact]
    public async Task A_cut_breaks_connections_and_refuses_new_ones_until_it_is_healed()
    {
        using TcpClient before = await ConnectAsync();
        Assert.Equal(Hello, await SayAsync(before, Hello));
        _links.Add(new Cut(["b"], OneWay: false));
        _relay.BreakStopped();
        Assert.Equal("", await SayAsync(before, "still there?"));
        using TcpClient during = await ConnectAsync();
        Assert.Equal("", await SayAsync(during, Hello));
        _links.Clear();
        using TcpClient after = await ConnectAsync();
        Assert.Equal(Hello, await SayAsync(after, Hello));
    }

    [Fact]
    public async Task A_member_that_is_cut_off_one_way_still_receives()
    {
        _links.Add(new Cut(["b"], OneWay: true));
        using TcpClient a = await ConnectAsync();
        Assert.Equal(Hello, await SayAsync(a, Hello));
    }

    [Fact]
    public async Task A_delay_applies_in_both_directions()
    {
        using TcpClient a = await ConnectAsync();
        await SayAsync(a, Hello);
        _links.SetDelay("b", TimeSpan.FromMilliseconds(30));
        long began = TimeProvider.System.GetTimestamp();
        Assert.Equal("x", await SayAsync(a, "x"));
        Assert.True(TimeProvider.System.GetElapsedTime(began) >= TimeSpan.FromMilliseconds(60));
    }

    public async ValueTask DisposeAsync()
    {
        await _relay.DisposeAsync();
        _member.Stop();
        await _echo;
    }

    private async Task<TcpClient> ConnectAsync()
    {
        TcpClient client = new();
        await client.ConnectAsync(IPAddress.Loopback, _port);
        return client;
    }

    /// <returns>The echo; empty when the connection is broken.</returns>
    private static async Task<string> SayAsync(TcpClient client, string text)
    {
        try
        {
            byte[] answer = new byte[text.Length];
            await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes(text));
            await client.GetStream().ReadExactlyAsync(answer);
            return Encoding.ASCII.GetString(answer);
        }
        catch (IOException)
        {
            return "";
        }
    }

    private async Task EchoAsync()
    {
        List<Task> all = [];
        try
        {
            while (true)
            {
                TcpClient client = await _member.AcceptTcpClientAsync();
                all.Add(EchoAsync(client));
            }
        }
        catch (Exception e) when (e is SocketException or InvalidOperationException)
        {
            // The listener was stopped during an accept, or between two.
            await Task.WhenAll(all);
        }
    }

    private static async Task EchoAsync(TcpClient client)
    {
        using (client)
        {
            try
            {
                await client.GetStream().CopyToAsync(client.GetStream());
            }
            catch (IOException)
            {
                // The relay has broken the connection.
            }
        }
    }
}
