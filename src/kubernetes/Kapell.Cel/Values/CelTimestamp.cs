using System.Globalization;
using System.Text.RegularExpressions;

namespace Kapell.Cel.Values;

/// <summary>A time with its offset from UTC. As a CEL value it is a <see cref="DateTimeOffset"/> if that is exact and in UTC.</summary>
/// <param name="Nanoseconds">The time since the start of the year 1, in UTC.</param>
internal readonly partial record struct CelTimestamp(Int128 Nanoseconds, TimeSpan Offset)
{
    private const long PerTick = TimeSpan.NanosecondsPerTick;
    private const int CycleYears = 400;
    private const int CycleDays = 146_097;

    public DateTimeOffset Truncated => new((long)(Nanoseconds / PerTick), TimeSpan.Zero);

    public static CelTimestamp From(object value) =>
        value is DateTimeOffset time ? new((Int128)time.UtcTicks * PerTick, time.Offset) : (CelTimestamp)value;

    /// <summary>Parses RFC 3339 as Go does; null if the text is no timestamp.</summary>
    public static object? Parse(string text)
    {
        GroupCollection parts = Rfc3339().Match(text).Groups;
        if (!DateTime.TryParseExact(parts["wall"].Value, "yyyy-MM-dd'T'H:mm:ss", CultureInfo.InvariantCulture, default, out DateTime wall))
        {
            return null;
        }

        int Number(string part, int digits) => int.Parse(parts[part].Value.PadRight(digits, '0')[..digits], CultureInfo.InvariantCulture);
        TimeSpan offset = new TimeSpan(Number("hours", 2), Number("minutes", 2), 0) * (parts["sign"].Value == "-" ? -1 : 1);
        return new CelTimestamp((Int128)(wall.Ticks - offset.Ticks) * PerTick, offset).Add(Number("fraction", 9));
    }

    public object Add(Int128 nanoseconds)
    {
        CelTimestamp sum = this with { Nanoseconds = Nanoseconds + nanoseconds };
        if (sum.Nanoseconds < 0 || sum.Nanoseconds / PerTick > DateTime.MaxValue.Ticks)
        {
            throw new CelException("timestamp overflow");
        }

        return sum.Nanoseconds % PerTick == 0 && Offset == TimeSpan.Zero ? sum.Truncated : sum;
    }

    /// <summary>Returns the wall clock at an offset. The year comes separately, since it can be 0 or 10000.</summary>
    public (int Year, DateTime Wall) At(TimeSpan offset)
    {
        // The calendar repeats every 400 years, weekdays included.
        int cycles = Truncated.Year < 5000 ? 1 : -1;
        DateTime wall = Truncated.UtcDateTime.AddDays(cycles * CycleDays) + offset;
        return (wall.Year - (cycles * CycleYears), wall);
    }

    public override string ToString()
    {
        (int year, DateTime wall) = At(Offset);
        string fraction = $".{Nanoseconds % CelDuration.Second:D9}".TrimEnd('0').TrimEnd('.');
        string zone = Offset == TimeSpan.Zero ? "Z" : $"{(Offset.Ticks < 0 ? '-' : '+')}{(int)Offset.Duration().TotalHours:D2}:{Offset:mm}";
        return string.Create(CultureInfo.InvariantCulture, $"{year:D4}-{wall:MM-dd'T'HH:mm:ss}{fraction}{zone}");
    }

    [GeneratedRegex(@"^(?<wall>[-0-9]{10}T(?!24)[0-9:]{7,8})([.,](?<fraction>[0-9]+))?"
        + @"(Z|(?<sign>[-+])(?<hours>[01][0-9]|2[0-4]):(?<minutes>[0-5][0-9]|60))\z")]
    private static partial Regex Rfc3339();
}
