using System.Security.Cryptography;
using Kapell.Base;

namespace Kapell.Client;

/// <summary>Delays of any length. .NET timers throw for durations that are negative or longer than 49.7 days.</summary>
public static class Waits
{
    private static readonly TimeSpan TimerMin = TimeSpan.FromMilliseconds(1);
    private static readonly TimeSpan TimerMax = TimeSpan.FromDays(1);

    /// <summary>The system's timers follow a clock with steps of up to this length, and so may fire that much too early.</summary>
    private static readonly TimeSpan ClockStep = TimeSpan.FromMilliseconds(4);

    /// <summary>Waits for a duration of any length. A zero or negative duration returns at once.</summary>
    public static async Task DelayAsync(this TimeProvider time, TimeSpan wait, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(time);
        long began = time.GetTimestamp();
        TimeSpan left = wait;
        while (left > TimeSpan.Zero)
        {
            await Task.Delay(ForTimer(left), time, cancellation).OffContext();
            left = wait - time.GetElapsedTime(began);
            left += left > TimeSpan.Zero && left <= ClockStep && wait > 100 * ClockStep ? ClockStep : default; // one more timer, not four
        }

        cancellation.ThrowIfCancellationRequested();
    }

    /// <summary>
    /// Reads the monotonic clock, for deadlines, back-offs and the age of cached values. Setting the system clock does not affect it. Its
    /// origin is arbitrary, so compare the result only with other results of this method, and never store or show it.
    /// </summary>
    public static DateTimeOffset GetSteadyNow(this TimeProvider time)
    {
        ArgumentNullException.ThrowIfNull(time);
        Int128 ticks = (Int128)time.GetTimestamp() * TimeSpan.TicksPerSecond / time.TimestampFrequency; // a double would round
        return DateTimeOffset.UnixEpoch.AddTicks((long)ticks);
    }

    /// <summary>Clamps a duration to between 1 ms and one day, for a timer whose owner checks the due time again when it fires.</summary>
    public static TimeSpan ForTimer(TimeSpan wait) => wait > TimerMax ? TimerMax : wait < TimerMin ? TimerMin : wait;

    /// <summary>A generator for jitter with a random seed, so that different processes do not retry together.</summary>
    internal static Prng Jitter() => new(BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(sizeof(ulong))));
}
