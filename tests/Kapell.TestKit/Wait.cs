using System.Diagnostics;
using System.Runtime.CompilerServices;

namespace Kapell.TestKit;

/// <summary>Polls for a state that comes later. An exception of a callback ends the wait.</summary>
public static class Wait
{
    private const int PauseMaxMilliseconds = 250;
    private const int SlowReadPauseMaxMilliseconds = 2000;

    /// <summary>
    /// The default deadline. Only a failing test waits this long, so it leaves room for a very busy machine. A test of how long something
    /// takes uses a fake clock instead. <c>TEST_WAIT_SECONDS</c> shortens it, for a run in which tests are meant to fail.
    /// </summary>
    public static TimeSpan Deadline { get; } =
        TimeSpan.FromSeconds(int.TryParse(Environment.GetEnvironmentVariable("TEST_WAIT_SECONDS"), out int seconds) ? seconds : 120);

    /// <summary>Returns the first state that <paramref name="holds"/> accepts.</summary>
    /// <param name="describe">Formats the last state for the failure's message. The default is <c>ToString</c>.</param>
    /// <exception cref="TimeoutException">The deadline has passed.</exception>
    public static Task<T> ForAsync<T>(
        Func<Task<T>> read,
        Func<T, bool> holds,
        Func<T, string?>? describe = null,
        TimeSpan? within = null,
        [CallerArgumentExpression(nameof(holds))] string what = "") =>
        PollAsync(read, holds, describe, within ?? Deadline, what, BackOffAsync);

    /// <summary>Advances a fake clock step by step until a condition holds, for code that sets its timers on other threads.</summary>
    /// <param name="paceMilliseconds">The real time in which those threads can run after each step.</param>
    public static Task AdvancingAsync(
        Action step,
        Func<Task<bool>> holds,
        Func<string?>? state = null,
        int paceMilliseconds = 1,
        [CallerArgumentExpression(nameof(holds))] string what = "") =>
        PollAsync(holds, static isSo => isSo, _ => state?.Invoke() ?? "false", Deadline, what, async (_, _) =>
        {
            step();
            await Task.Delay(paceMilliseconds);
        });

    /// <param name="state">Describes the state for the failure's message.</param>
    public static Task UntilAsync(
        Func<Task<bool>> holds,
        Func<string?>? state = null,
        TimeSpan? within = null,
        [CallerArgumentExpression(nameof(holds))] string what = "") =>
        ForAsync(holds, static isSo => isSo, _ => state?.Invoke() ?? "false", within, what);

    /// <param name="state">Describes the state for the failure's message.</param>
    public static Task UntilAsync(
        Func<bool> holds,
        Func<string?>? state = null,
        TimeSpan? within = null,
        [CallerArgumentExpression(nameof(holds))] string what = "") =>
        UntilAsync(() => Task.FromResult(holds()), state, within, what);

    /// <summary>Blocks the calling thread, for tests that are not asynchronous.</summary>
    public static void Until(Func<bool> holds, Func<string?>? state = null, [CallerArgumentExpression(nameof(holds))] string what = "")
    {
        if (!SpinWait.SpinUntil(holds, Deadline) && !holds())
        {
            throw new TimeoutException($"Timed out after {Deadline.TotalSeconds} s waiting for: {what}\nLast state: {state?.Invoke()}");
        }
    }

    /// <summary>Pauses longer after a slow read. Reads that start a process compete for CPU with the system under test.</summary>
    private static Task BackOffAsync(long elapsedMilliseconds, long readMilliseconds)
    {
        long forAnyRead = Math.Clamp(elapsedMilliseconds / 20, 5, PauseMaxMilliseconds);
        long forSlowRead = Math.Clamp(elapsedMilliseconds / 4, 3 * readMilliseconds, 20 * readMilliseconds);
        return Task.Delay((int)Math.Max(forAnyRead, Math.Min(forSlowRead, SlowReadPauseMaxMilliseconds)));
    }

    private static async Task<T> PollAsync<T>(
        Func<Task<T>> read, Func<T, bool> holds, Func<T, string?>? describe, TimeSpan deadline, string what, Func<long, long, Task> pause)
    {
        Stopwatch watch = Stopwatch.StartNew();
        while (true)
        {
            // The last read begins after the deadline, so a stalled test process does not fail on an old state.
            bool isLast = watch.Elapsed >= deadline;
            long began = watch.ElapsedMilliseconds;
            T state = await read().WaitAsync(deadline + Deadline);
            if (holds(state))
            {
                return state;
            }

            if (isLast)
            {
                string? last = describe is null ? state?.ToString() : describe(state);
                throw new TimeoutException($"Timed out after {deadline.TotalSeconds} s waiting for: {what}\nLast state: {last ?? "null"}");
            }

            await pause(watch.ElapsedMilliseconds, watch.ElapsedMilliseconds - began);
        }
    }
}
