using Kapell.Client;
using Kapell.Client.Queues;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Client;

public sealed class WaitsTests
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;

    [Theory]
    [InlineData(60)] // the limit of .NET timers is 49.7 days
    [InlineData(200 * 365)]
    public async Task A_wait_may_take_years(int days)
    {
        FakeTimeProvider time = new();
        Task waiting = time.DelayAsync(TimeSpan.FromDays(days), None);
        time.Advance(TimeSpan.FromDays(days - 1));
        await Task.Yield();
        Assert.False(waiting.IsCompleted);
        time.Advance(TimeSpan.FromDays(1));
        while (!waiting.IsCompleted)
        {
            time.Advance(TimeSpan.FromMilliseconds(1)); // the delay may have only just started its last timer
            await Task.Yield();
        }

        await waiting;
    }

    [Fact]
    public void A_wait_that_is_over_ends_at_once() =>
    Assert.True(new FakeTimeProvider().DelayAsync(TimeSpan.FromMilliseconds(-5), None).IsCompletedSuccessfully);

    [Theory]
    [InlineData(60)]
    [InlineData(4000)]
    public void A_queue_holds_a_key_back_for_any_time(int days)
    {
        FakeTimeProvider time = new();
        using WorkQueue<string> queue = new(time);
        queue.AddAfter("a", TimeSpan.FromDays(days));
        time.Advance(TimeSpan.FromDays(days) - TimeSpan.FromSeconds(1));
        Assert.Equal(0, queue.Count);
        time.Advance(TimeSpan.FromSeconds(2));
        Assert.Equal(1, queue.Count);
    }

    [Fact]
    public void A_key_with_an_endless_delay_does_not_block_the_others()
    {
        FakeTimeProvider time = new();
        using WorkQueue<string> queue = new(time);
        queue.AddAfter("never", TimeSpan.MaxValue);
        queue.AddAfter("soon", TimeSpan.FromSeconds(1));
        time.Advance(TimeSpan.FromSeconds(2));
        Assert.Equal(1, queue.Count);
    }
}
