using System.Net;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Network.Dns;
using Kapell.TestKit;
using Kapell.Transport.Names;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Network;

public sealed class UpstreamServerTests
{
    private readonly FakeTimeProvider _time = new();

    private static CancellationToken Cancel => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_silent_server_goes_last_until_it_answers_a_probe()
    {
        using UdpClient first = new(new IPEndPoint(IPAddress.Loopback, 0)), second = new(new IPEndPoint(IPAddress.Loopback, 0));
        Forwarder forwarder = new([(IPEndPoint)first.Client.LocalEndPoint!, (IPEndPoint)second.Client.LocalEndPoint!], _time, new Prng(1));
        for (int i = 0; i < 3; i++)
        {
            Task<DnsAnswer> asked = forwarder.AskAsync("a.example", DnsType.A, Cancel);
            if (i < 2)
            {
                await first.ReceiveAsync(Cancel);
                _time.Advance(TimeSpan.FromSeconds(2));
            }

            await AnswerAsync(second);
            Assert.Equal(DnsCode.NoSuchName, (await asked).Code);
        }

        // Once the first server answers again, a query soon reaches it before the second.
        while (true)
        {
            Task<DnsAnswer> asked = forwarder.AskAsync("a.example", DnsType.A, Cancel);
            while (!asked.IsCompleted)
            {
                if (first.Available > 0 && await AnswerAsync(first) == "a.example")
                {
                    Assert.Equal(DnsCode.NoSuchName, (await asked).Code);
                    return;
                }

                if (second.Available > 0)
                {
                    await AnswerAsync(second);
                }

                await Wait.UntilAsync(() => asked.IsCompleted || first.Available > 0 || second.Available > 0);
            }
        }
    }

    [Fact]
    public async Task Other_servers_in_the_file_get_the_next_query_also_for_a_cached_name()
    {
        IPEndPoint[] inFile = [IPEndPoint.Parse("192.0.2.1:53")];
        List<string> used = [];
        FollowedUpstream upstream = new(() => inFile, servers =>
        {
            used.Add(servers[0].ToString());
            return new NoForwarder();
        }, _time);
        CachedForwarder cache = new(upstream, upstream.Current, _time);
        foreach (IPEndPoint[] next in (IPEndPoint[][])[[], [IPEndPoint.Parse("192.0.2.2:53")], []])
        {
            await cache.AskAsync("a.example", DnsType.A, Cancel);
            inFile = next;
            _time.Advance(TimeSpan.FromSeconds(1));
        }

        Assert.Equal(["192.0.2.1:53", "192.0.2.2:53"], used);
        Assert.Equal((1, 2), (cache.Hits, cache.Misses));
    }

    [Theory]
    [InlineData(5, 86400, 5)]
    [InlineData(3600, 7, 7)]
    [InlineData(3600, 86400, 30)]
    public async Task A_missing_name_is_cached_for_its_negative_TTL_and_at_most_30_seconds(int ttl, uint minimum, int cached)
    {
        DnsRecord zone = new("example", (DnsType)6, ttl, new ZoneData("ns.example", "me.example", 1, minimum));
        FixedAnswer upstream = new(DnsAnswer.Failed(DnsCode.NoSuchName) with { Authority = [zone] });
        CachedForwarder cache = new(upstream, () => upstream, _time);
        Assert.Equal(cached, (await cache.AskAsync("a.example", DnsType.A, Cancel)).Authority[0].Seconds);
        foreach (int seconds in (int[])[cached - 1, 1])
        {
            _time.Advance(TimeSpan.FromSeconds(seconds));
            await cache.AskAsync("a.example", DnsType.A, Cancel);
        }

        Assert.Equal((1, 2), (cache.Hits, cache.Misses));
    }

    private sealed class FixedAnswer(DnsAnswer answer) : IForwarder
    {
        public Task<DnsAnswer> AskAsync(string name, DnsType type, CancellationToken cancellation) => Task.FromResult(answer);
    }

    private static async Task<string> AnswerAsync(UdpClient server)
    {
        UdpReceiveResult query = await server.ReceiveAsync(Cancel);
        DnsQuestion question = DnsReader.Question(query.Buffer);
        await server.SendAsync(DnsWriter.Answer(question, DnsAnswer.Failed(DnsCode.NoSuchName), 512), query.RemoteEndPoint, Cancel);
        return question.Name;
    }
}
