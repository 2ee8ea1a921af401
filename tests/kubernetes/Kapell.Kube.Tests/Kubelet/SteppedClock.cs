using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>
/// The tests that use <see cref="SteppedClock"/>. They run serially, because the clock advances when the thread pool is idle.
/// </summary>
[CollectionDefinition(nameof(SteppedTime), DisableParallelization = true)]
public sealed class SteppedTime;

/// <summary>A fake clock that advances in small steps, so that waiting tasks can run between the steps.</summary>
internal sealed class SteppedClock() : FakeTimeProvider(PodFixtures.Now)
{
    private const int QuickTurns = 100;
    private const int TurnsMax = 1000;
    private static readonly TimeSpan Step = TimeSpan.FromMilliseconds(100);
    private static int _resting = 1; // busy pool threads when the process is idle, including this one

    /// <summary>Advances the clock until the condition holds.</summary>
    public async Task UntilAsync(Func<bool> condition, TimeSpan? within = null, string what = "")
    {
        TimeSpan all = within ?? TimeSpan.FromMinutes(1);
        TimeSpan step = all / 300 > Step ? all / 300 : Step;
        DateTimeOffset end = GetUtcNow() + all;
        await SettleAsync();
        while (!condition())
        {
            if (GetUtcNow() > end)
            {
                throw new TimeoutException($"not so after {all} of the test's clock: {what}");
            }

            Advance(step);
            await SettleAsync();
        }
    }

    /// <summary>Advances the clock by this time and lets all waiting tasks run.</summary>
    public async Task PassAsync(TimeSpan time)
    {
        DateTimeOffset end = GetUtcNow() + time;
        await UntilAsync(() => GetUtcNow() >= end, time + Step + Step);
    }

    // Waits until the thread pool is idle. A thread that stays busy for a whole second counts as blocked by the test runner.
    private static Task SettleAsync() => Task.Run(async () =>
    {
        ThreadPool.GetMaxThreads(out int all, out _);
        int quiet = 0;
        for (int turn = 0; turn < TurnsMax && quiet < 3; turn++)
        {
            await Task.Yield();
            ThreadPool.GetAvailableThreads(out int free, out _);
            quiet = ThreadPool.PendingWorkItemCount == 0 && all - free <= _resting ? quiet + 1 : 0;
            if (turn < QuickTurns)
            {
                Thread.Yield();
            }
            else
            {
                await Task.Delay(1, TestContext.Current.CancellationToken); // yield the CPU to the busy threads
            }
        }

        _resting += quiet < 3 ? 1 : 0;
    });
}
