using System.Globalization;
using Kapell.Cel.Values;
using Kapell.Core.Schedules;

namespace Kapell.Cel.Functions;

/// <summary>The functions of timestamps and durations. The default time zone is UTC; months, days and weekdays are zero-based.</summary>
internal static class Times
{
    private const int ZoneWork = 1024;

    public static IEnumerable<Overload> Overloads() =>
    [
        new("_+_(duration, duration) duration", a => CelDuration.ValueOf(a.Nanoseconds(0) + a.Nanoseconds(1))),
        new("_+_(duration, timestamp) timestamp", a => a.Time(1).Add(a.Nanoseconds(0))),
        new("_+_(timestamp, duration) timestamp", a => a.Time(0).Add(a.Nanoseconds(1))),
        new("_-_(duration, duration) duration", a => CelDuration.ValueOf(a.Nanoseconds(0) - a.Nanoseconds(1))),
        new("_-_(timestamp, duration) timestamp", a => a.Time(0).Add(-a.Nanoseconds(1))),
        new("_-_(timestamp, timestamp) duration", a => CelDuration.ValueOf(a.Time(0).Nanoseconds - a.Time(1).Nanoseconds)),
        .. Getter("FullYear", static t => t.Year),
        .. Getter("Month", static t => t.Wall.Month - 1),
        .. Getter("Date", static t => t.Wall.Day),
        .. Getter("DayOfMonth", static t => t.Wall.Day - 1),
        .. Getter("DayOfWeek", static t => (int)t.Wall.DayOfWeek),
        .. Getter("DayOfYear", static t => t.Wall.DayOfYear - 1),
        .. Getter("Hours", static t => t.Wall.Hour),
        .. Getter("Minutes", static t => t.Wall.Minute),
        .. Getter("Seconds", static t => t.Wall.Second),
        .. Getter("Milliseconds", static t => t.Wall.Millisecond),
        new(".getHours(duration) int", a => (long)a.Nanoseconds(0) / (3600 * CelDuration.Second)),
        new(".getMinutes(duration) int", a => (long)a.Nanoseconds(0) / (60 * CelDuration.Second)),
        new(".getSeconds(duration) int", a => (long)a.Nanoseconds(0) / CelDuration.Second),
        new(".getMilliseconds(duration) int", a => (long)a.Nanoseconds(0) / (CelDuration.Second / 1000)),
    ];

    private static Overload[] Getter(string part, Func<(int Year, DateTime Wall), long> get) =>
    [
        new($".get{part}(timestamp) int", a => get(a.Time(0).At(TimeSpan.Zero))),
        new($".get{part}(timestamp, string) int", a => get(a.Time(0).At(OffsetOf(a)))),
    ];

    private static TimeSpan OffsetOf(Arguments a)
    {
        static short? Number(string text) =>
            short.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out short number) ? number : null;

        string zone = a.Text(1);
        a.Budget.Work(ZoneWork + zone.Length);
        return zone.Split(':', 2) switch
        {
            ["" or "Local"] => TimeSpan.Zero,
            [_] when Zone.Find(zone) is { } found => found.OffsetAt(a.Time(0).Truncated),
            [string h, string m] when (Number(h), Number(m)) is (short hours, short minutes) =>
                new TimeSpan(hours, zone[0] == '-' ? -minutes : minutes, 0),
            _ => throw new CelException($"unknown time zone {zone}"),
        };
    }
}
