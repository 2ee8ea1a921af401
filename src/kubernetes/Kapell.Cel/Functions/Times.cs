using System.Globalization;
using Kapell.Core.Schedules;

namespace Kapell.Cel.Functions;

/// <summary>
/// The accessor functions of timestamps and durations. The default time zone is UTC; months, days and weekdays are zero-based.
/// </summary>
internal static class Times
{
    public static object? Member(string name, object target, object?[] a)
    {
        if (target is TimeSpan span)
        {
            return a.Length > 0 ? null : name switch
            {
                "getHours" => (long)span.TotalHours,
                "getMinutes" => (long)span.TotalMinutes,
                "getSeconds" => (long)span.TotalSeconds,
                "getMilliseconds" => (long)span.TotalMilliseconds,
                _ => null,
            };
        }

        DateTimeOffset time = a switch { [] => ((DateTimeOffset)target).ToUniversalTime(),
            [string zone] => In((DateTimeOffset)target, zone), _ => default };
        return name switch
        {
            "getFullYear" => (long)time.Year,
            "getMonth" => (long)time.Month - 1,
            "getDate" => (long)time.Day,
            "getDayOfMonth" => (long)time.Day - 1,
            "getDayOfWeek" => (long)time.DayOfWeek,
            "getDayOfYear" => (long)time.DayOfYear - 1,
            "getHours" => (long)time.Hour,
            "getMinutes" => (long)time.Minute,
            "getSeconds" => (long)time.Second,
            "getMilliseconds" => (long)time.Millisecond,
            _ => null,
        };
    }

    private static DateTimeOffset In(DateTimeOffset time, string zone)
    {
        string offset = zone.TrimStart('+', '-');
        if (TimeSpan.TryParseExact(offset, "hh\\:mm", CultureInfo.InvariantCulture, out TimeSpan shift))
        {
            return time.ToOffset(zone.StartsWith('-') ? -shift : shift);
        }

        return Zone.Find(zone) is { } found ? time.ToOffset(found.OffsetAt(time)) : throw new CelException($"unknown time zone {zone}");
    }
}
