using Kapell.Base;

namespace Kapell.Core.Schedules;

/// <summary>
/// A CronJob schedule: five fields, a descriptor (<c>@daily</c>) or <c>@every DURATION</c>. If both day fields are restricted, a match of
/// either is enough.
/// </summary>
/// <remarks>Behaves like robfig/cron, which Kubernetes uses: parser.go ParseStandard, spec.go Next.</remarks>
public sealed class CronSchedule
{
    private const int YearsMax = 5;
    private const int FirstYear = 2, LastYear = 9990; // outside this range, date arithmetic could overflow DateTime
    private readonly CronField _minute, _hour, _day, _month, _weekday;
    private readonly TimeSpan _every;
    private readonly Zone? _zone;

    private CronSchedule(string[] fields, Zone? zone)
    {
        _minute = CronField.Parse(fields[0], CronField.Minutes);
        _hour = CronField.Parse(fields[1], CronField.Hours);
        _day = CronField.Parse(fields[2], CronField.Days);
        _month = CronField.Parse(fields[3], CronField.Months);
        _weekday = CronField.Parse(fields[4], CronField.Weekdays);
        _zone = zone;
    }

    private CronSchedule(TimeSpan every) => _every = every;

    /// <summary>Parses a schedule.</summary>
    /// <exception cref="FormatException">The schedule is invalid. The message matches upstream's.</exception>
    public static CronSchedule Parse(string text)
    {
        if (text.Length == 0)
        {
            throw new FormatException("empty spec string");
        }

        Zone? zone = null;
        if (text.StartsWith("TZ=", StringComparison.Ordinal) || text.StartsWith("CRON_TZ=", StringComparison.Ordinal))
        {
            // Validation rejects a time zone prefix today, but CronJobs from older clusters may still have one.
            int end = text.IndexOf(' ', StringComparison.Ordinal);
            string name = text[(text.IndexOf('=', StringComparison.Ordinal) + 1)..(end < 0 ? text.Length : end)];
            zone = Zone.Find(name) ?? throw new FormatException($"provided bad location {name}: unknown time zone {name}");
            text = end < 0 ? "" : text[end..].Trim();
        }

        if (text.StartsWith('@'))
        {
            return text.StartsWith("@every ", StringComparison.Ordinal) ? new CronSchedule(Every(text))
                : new CronSchedule(Descriptor(text).Split(' '), zone);
        }

        string[] fields = text.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries);
        return fields.Length == 5
            ? new CronSchedule(fields, zone)
            : throw new FormatException($"expected exactly 5 fields, found {fields.Length}: [{string.Join(' ', fields)}]");
    }

    /// <summary>Validates a new schedule. Returns upstream's error message, or null if the schedule is valid.</summary>
    /// <remarks>Kubernetes: pkg/apis/batch/validation validateScheduleFormat</remarks>
    public static string? FaultOf(string text)
    {
        try
        {
            _ = Parse(text);
            return text.Contains("TZ", StringComparison.Ordinal) ? "cannot use TZ or CRON_TZ in schedule, use timeZone field instead"
                : null;
        }
        catch (FormatException e)
        {
            return e.Message;
        }
    }

    /// <summary>
    /// Returns the first scheduled time after <paramref name="after"/>, or null if nothing is scheduled within five years.
    /// </summary>
    public DateTimeOffset? Next(DateTimeOffset after, Zone zone)
    {
        DateTimeOffset start = after.ToUniversalTime();
        start = start.AddTicks(-(start.Ticks % TimeSpan.TicksPerSecond));
        if (start.Year >= LastYear)
        {
            return null;
        }

        start = start.Year < FirstYear ? new DateTimeOffset(FirstYear, 1, 1, 0, 0, 0, TimeSpan.Zero) : start;

        if (_every > TimeSpan.Zero)
        {
            return _every < DateTimeOffset.MaxValue - start ? start + _every : null;
        }

        zone = _zone ?? zone;
        DateTimeOffset time = start.AddSeconds(1);
        int yearMax = Wall(time).Year + YearsMax;
        bool moved = false; // the first advance of a field resets all smaller fields
        while (Wall(time).Year <= yearMax)
        {
            if (TryMonth(ref time) && TryDay(ref time) && TryHour(ref time) && TryMinute(ref time) && TrySecond(ref time))
            {
                return time;
            }
        }

        return null;

        DateTime Wall(DateTimeOffset t) => t.UtcDateTime + zone.OffsetAt(t);

        // Each Try function returns false if its field wrapped around; the larger fields must then be checked again.
        bool TryMonth(ref DateTimeOffset t)
        {
            while (!_month.Has(Wall(t).Month))
            {
                t = moved ? t : zone.At(new DateTime(Wall(t).Year, Wall(t).Month, 1));
                moved = true;
                DateTime wall = Wall(t);
                t = zone.At(wall.AddDays(DateTime.DaysInMonth(wall.Year, wall.Month)));
                if (Wall(t).Month == 1)
                {
                    return false;
                }
            }

            return true;
        }

        bool TryDay(ref DateTimeOffset t)
        {
            while (!DayMatches(Wall(t)))
            {
                t = moved ? t : zone.At(Wall(t).Date);
                moved = true;
                t = zone.At(Wall(t).AddDays(1));
                // A daylight saving change can skip or repeat midnight: move back to the start of the day.
                int hour = Wall(t).Hour;
                t = t.AddHours(hour > 12 ? 24 - hour : -hour);
                if (Wall(t).Day == 1)
                {
                    return false;
                }
            }

            return true;
        }

        bool TryHour(ref DateTimeOffset t)
        {
            while (!_hour.Has(Wall(t).Hour))
            {
                DateTime wall = Wall(t);
                t = moved ? t : zone.At(wall.Date.AddHours(wall.Hour));
                moved = true;
                t = t.AddHours(1);
                if (Wall(t).Hour == 0)
                {
                    return false;
                }
            }

            return true;
        }

        bool TryMinute(ref DateTimeOffset t)
        {
            while (!_minute.Has(Wall(t).Minute))
            {
                t = moved ? t : t.AddSeconds(-Wall(t).Second);
                moved = true;
                t = t.AddMinutes(1);
                if (Wall(t).Minute == 0)
                {
                    return false;
                }
            }

            return true;
        }

        bool TrySecond(ref DateTimeOffset t)
        {
            if (Wall(t).Second == 0)
            {
                return true;
            }

            moved = true;
            t = t.AddSeconds(60 - Wall(t).Second);
            return false;
        }
    }

    private bool DayMatches(DateTime wall)
    {
        bool day = _day.Has(wall.Day), weekday = _weekday.Has((int)wall.DayOfWeek);
        return _day.IsStar || _weekday.IsStar ? day && weekday : day || weekday;
    }

    private static TimeSpan Every(string text)
    {
        try
        {
            TimeSpan every = GoDuration.Parse(text["@every ".Length..]);
            return every < TimeSpan.FromSeconds(1) ? TimeSpan.FromSeconds(1)
                : every - TimeSpan.FromTicks(every.Ticks % TimeSpan.TicksPerSecond);
        }
        catch (FormatException e)
        {
            throw new FormatException($"failed to parse duration {text}: {e.Message}");
        }
    }

    private static string Descriptor(string text) => text switch
    {
        "@yearly" or "@annually" => "0 0 1 1 *",
        "@monthly" => "0 0 1 * *",
        "@weekly" => "0 0 * * 0",
        "@daily" or "@midnight" => "0 0 * * *",
        "@hourly" => "0 * * * *",
        _ => throw new FormatException("unrecognized descriptor: " + text),
    };
}
