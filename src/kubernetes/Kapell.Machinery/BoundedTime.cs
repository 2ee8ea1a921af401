namespace Kapell.Machinery;

/// <summary>
/// Saturating time arithmetic. API objects may hold any number of seconds, and .NET throws if a sum passes the year 9999; these methods
/// clamp the result instead.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class BoundedTime
{
    /// <summary>About 10,000 years: more than any difference of dates, yet small enough that adding a few cannot overflow.</summary>
    private const long SecondsMax = 10_000L * 366 * 24 * 3600;

    /// <summary>Converts seconds from an API object to a TimeSpan, clamped to about 10,000 years in either direction.</summary>
    public static TimeSpan Seconds(long seconds) => TimeSpan.FromSeconds(Math.Clamp(seconds, -SecondsMax, SecondsMax));

    /// <summary>Adds a duration to a time, clamped to the range of DateTimeOffset. The result is in UTC.</summary>
    public static DateTimeOffset Plus(this DateTimeOffset time, TimeSpan wait)
    {
        DateTimeOffset utc = time.ToUniversalTime();
        return wait > DateTimeOffset.MaxValue - utc ? DateTimeOffset.MaxValue
            : wait < DateTimeOffset.MinValue - utc ? DateTimeOffset.MinValue
            : utc + wait;
    }

    /// <summary>Adds seconds to a time, clamped to the range of DateTimeOffset. The result is in UTC.</summary>
    public static DateTimeOffset PlusSeconds(this DateTimeOffset time, long seconds) => time.Plus(Seconds(seconds));
}
