using Kapell.Cli;
using Xunit;

namespace Kapell.Kube.Tests;

/// <summary>Tests the timers of <c>kapell up</c> in real time. No test has an upper limit that a busy machine could miss.</summary>
public sealed class QuietClockTests
{
    private static readonly QuietClock Clock = new(TimeProvider.System);
    private static readonly TimeSpan Never = Timeout.InfiniteTimeSpan, Patience = TimeSpan.FromMinutes(2);

    private static CancellationToken Cancellation => TestContext.Current.CancellationToken;

    [Fact]
    public async Task Each_of_many_timers_fires_and_none_early_while_a_longer_one_waits()
    {
        await using ITimer longer = Clock.CreateTimer(static _ => { }, null, TimeSpan.FromDays(40), Never);
        bool[] wereDue = await Task.WhenAll(Enumerable.Range(0, 2000).Select(static i => Task.Run(async () =>
        {
            (long began, TimeSpan wait) = (Clock.GetTimestamp(), TimeSpan.FromMilliseconds(i % 50));
            await Task.Delay(wait, Clock, Cancellation);
            return Clock.GetElapsedTime(began) >= wait;
        }))).WaitAsync(Patience, Cancellation);
        Assert.DoesNotContain(false, wereDue);
    }

    [Fact]
    public async Task A_periodic_timer_repeats_and_a_disposed_one_does_not_fire()
    {
        int stoppedCalls = 0;
        await using ITimer disposed = Clock.CreateTimer(_ => stoppedCalls++, null, TimeSpan.Zero, TimeSpan.FromMilliseconds(1));
        await disposed.DisposeAsync();
        Assert.False(disposed.Change(TimeSpan.Zero, Never));
        stoppedCalls = 0;
        using SemaphoreSlim calls = new(0);
        await using ITimer periodic = Clock.CreateTimer(_ => calls.Release(), null, TimeSpan.FromHours(1), Never);
        periodic.Change(TimeSpan.Zero, TimeSpan.FromMilliseconds(5));
        for (int i = 0; i < 5; i++)
        {
            Assert.True(await calls.WaitAsync(Patience, Cancellation));
        }

        Assert.Equal(0, stoppedCalls);
    }

    [Fact]
    public async Task Asynchronous_disposal_waits_for_a_running_callback()
    {
        using SemaphoreSlim entered = new(0), mayLeave = new(0);
        ITimer timer = Clock.CreateTimer(_ =>
        {
            entered.Release();
            mayLeave.Wait(Patience, CancellationToken.None);
        }, null, TimeSpan.Zero, Never);
        Assert.True(await entered.WaitAsync(Patience, Cancellation));
        Task disposal = timer.DisposeAsync().AsTask();
        Assert.False(disposal.IsCompleted);
        mayLeave.Release();
        await disposal.WaitAsync(Patience, Cancellation);
    }
}
