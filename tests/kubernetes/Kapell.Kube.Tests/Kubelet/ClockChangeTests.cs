using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Queues;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Volumes;
using Kapell.Machinery;
using Kapell.TestKit;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>A date that is set back or forward changes no duration, and no order.</summary>
public sealed class ClockChangeTests
{
    private static readonly TimeSpan Hours = TimeSpan.FromHours(9);
    private readonly FakeTimeProvider _right = new(PodFixtures.Now);
    private readonly WrongClock _clock;

    public ClockChangeTests() => _clock = new WrongClock(_right);

    [Fact]
    public void A_retry_is_on_time_after_the_date_was_set_back()
    {
        using WorkQueue<string> queue = new(_clock);
        queue.AddAfter("retry", TimeSpan.FromSeconds(10));
        _clock.Offset = -Hours;
        _right.Advance(TimeSpan.FromSeconds(9));
        Assert.Equal(0, queue.Count);
        _right.Advance(TimeSpan.FromSeconds(2));
        Assert.Equal(1, queue.Count);
    }

    [Fact]
    public void A_delay_that_ended_during_a_suspend_is_noticed_within_a_minute()
    {
        using WorkQueue<string> queue = new(_clock);
        queue.AddAfter("nightly", TimeSpan.FromHours(8));
        _clock.Offset = Hours;
        _right.Advance(TimeSpan.FromMinutes(1));
        Assert.Equal(1, queue.Count);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_token_from_a_clock_that_was_ahead_is_replaced(bool isOwnClock)
    {
        int issued = 0;
        WrongClock ofServer = isOwnClock ? _clock : new WrongClock(_right);
        TestObjects server = new()
        {
            Token = _ => new JsonObject
            {
                ["metadata"] = new JsonObject { ["creationTimestamp"] = KubeTime.Format(ofServer.GetUtcNow()) },
                ["status"] = new JsonObject
                {
                    ["token"] = $"t{++issued}",
                    ["expirationTimestamp"] = KubeTime.Format(ofServer.GetUtcNow().AddHours(1)),
                },
            },
        };
        TokenCache tokens = new(server, TestObjects.NoSavedTokens, _clock, new TestLog());
        Task<string> GetAsync() => tokens.GetAsync(PodFixtures.Simple(), "", 3600, TestContext.Current.CancellationToken);
        ofServer.Offset = Hours;
        Assert.Equal("t1", await GetAsync());
        ofServer.Offset = TimeSpan.Zero;
        Assert.Equal("t2", await GetAsync());
        Assert.Equal("t2", await GetAsync());
    }

    [Fact]
    public void The_newest_instance_of_a_container_is_the_one_that_was_restarted_most()
    {
        static ContainerInfo Instance(string name, int restarts, int hour) =>
            new() { Id = $"{name}{restarts}", Name = name, RestartCount = restarts, CreatedAt = PodFixtures.Now.AddHours(hour) };
        ContainerInfo[] listed = [Instance("a", 0, hour: 9), Instance("b", 0, hour: 5), Instance("a", 1, hour: 0)];
        Assert.Equal(["a1", "b0", "a0"], RuntimeReader.NewestFirst(listed).Select(static c => c.Id));
    }

    [Theory]
    [InlineData(0, 3)]
    [InlineData(-9, 0)]
    [InlineData(9, 60)]
    public void An_exit_lies_between_the_start_and_the_moment_when_it_was_seen(int offsetHours, int secondsAgo)
    {
        PodWorkerState state = new(_clock, TimeSpan.FromMinutes(5));
        DateTimeOffset started = _clock.GetSteadyNow();
        _right.Advance(TimeSpan.FromSeconds(60));
        ContainerInfo ended = new() { Id = "1", Name = "a", FinishedAt = _right.GetUtcNow().AddSeconds(-3) };
        _clock.Offset = TimeSpan.FromHours(offsetHours);
        DateTimeOffset expected = _clock.GetSteadyNow().AddSeconds(-secondsAgo);
        Assert.Equal(expected, state.ExitOf(ended, started));
        _right.Advance(TimeSpan.FromSeconds(5));
        Assert.Equal(expected, state.ExitOf(ended, started));
    }
}
