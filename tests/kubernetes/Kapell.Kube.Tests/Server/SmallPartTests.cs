using System.Globalization;
using System.IO.Pipelines;
using System.Net;
using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Subresources;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Unit tests of API server parts whose edge cases no request of reasonable size reaches.</summary>
public sealed class SmallPartTests
{
    [Theory]
    [InlineData(9_999, 1, true)]
    [InlineData(9_999, 0, false)]
    [InlineData(9_998, 0, true)]
    public void A_full_cache_drops_old_answers_and_then_all(int others, int seconds, bool stays)
    {
        FakeTimeProvider time = new();
        TimedCache<int> cache = new(time);
        cache.Set("lasting", 1, TimeSpan.FromSeconds(2));
        cache.Set("never kept", 1, TimeSpan.Zero);
        for (int i = 0; i < others; i++)
        {
            cache.Set(i.ToString(CultureInfo.InvariantCulture), i, TimeSpan.FromSeconds(1));
        }

        time.Advance(TimeSpan.FromSeconds(seconds));
        cache.Set("new", 1, TimeSpan.FromSeconds(1));
        Assert.Equal((stays, true), (cache.TryGet("lasting", out _), cache.TryGet("new", out _)));
    }

    [Fact]
    public async Task A_body_that_the_client_broke_off_is_no_fault_of_the_server()
    {
        Pipe body = new();
        await body.Writer.CompleteAsync(new IOException("The client reset the request stream."));
        DefaultHttpContext context = new() { Request = { Body = body.Reader.AsStream() } };
        StatusException refusal = await Assert.ThrowsAsync<StatusException>(
            () => RequestBodies.ReadAsync(context.Request, TestContext.Current.CancellationToken));
        Assert.Equal(400, refusal.Status.Code);
    }

    [Theory]
    [InlineData("223.0.0.1 240.0.0.1 169.253.0.1 168.254.0.1 ::ffff:10.0.0.1", true)]
    [InlineData("224.0.0.1 239.0.0.1 169.254.0.1 127.0.0.2 :: ::1 ::ffff:224.0.0.1", false)]
    public void Global_unicast_addresses_are_recognized(string addresses, bool expected) =>
        Assert.All(addresses.Split(' '), a => Assert.Equal(expected, ReachableAddresses.IsGlobalUnicast(IPAddress.Parse(a))));

#pragma warning disable CS0618 // programs built against these obsolete types still use them
    [Fact]
    public void The_old_registry_of_metrics_still_writes_its_series()
    {
        MetricsRegistry registry = new();
        registry.Gauge("b", "Open.", []).Add(-1);
        registry.Counter("a", "Calls.", ["x", "y"]).Add(2, "1", "2");
        registry.Histogram("c", "Sizes.", ["x"], [1]).Observe(2, "1");
        string text = registry.Expose();
        Assert.StartsWith("""
            # HELP a Calls.
            # TYPE a counter
            a{x="1",y="2"} 2
            # HELP b Open.
            # TYPE b gauge
            b -1
            # HELP c Sizes.
            # TYPE c histogram
            c_bucket{x="1",le="1"} 0
            c_bucket{x="1",le="+Inf"} 1
            """, text, StringComparison.Ordinal);
        Assert.Contains("\nprocess_", text, StringComparison.Ordinal);
    }

    [Fact]
    public void The_old_decisions_keep_their_meaning() => Assert.Equal([(true, false), (false, false), (false, true)],
        ((AccessDecision[])[AccessDecision.Yes(), AccessDecision.NoOpinion(), AccessDecision.No("")])
            .Select(static d => (d.Allowed, d.Denied)));
#pragma warning restore CS0618
}
