using System.Globalization;
using System.Text;

namespace Kapell.Base;

/// <summary>Parses and formats durations in Go's syntax: <c>1h30m</c>, <c>500ms</c>, <c>1.5s</c>. The resolution is 100 ns.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class GoDuration
{
    private static readonly (string Unit, decimal Ticks)[] Units =
    [
        ("ns", 0.01m), ("us", 10), ("µs", 10), ("μs", 10), ("ms", TimeSpan.TicksPerMillisecond), ("s", TimeSpan.TicksPerSecond),
        ("m", TimeSpan.TicksPerMinute), ("h", TimeSpan.TicksPerHour),
    ];

    /// <summary>Parses a duration as Go's time.ParseDuration does.</summary>
    /// <exception cref="FormatException">The text is not a duration.</exception>
    public static TimeSpan Parse(string text)
    {
        string rest = text;
        bool negative = rest.StartsWith('-');
        rest = negative || rest.StartsWith('+') ? rest[1..] : rest;
        if (rest == "0")
        {
            return TimeSpan.Zero;
        }

        if (rest.Length == 0)
        {
            throw new FormatException($"time: invalid duration \"{text}\"");
        }

        decimal ticks = 0;
        while (rest.Length > 0)
        {
            int digits = 0;
            while (digits < rest.Length && (char.IsAsciiDigit(rest[digits]) || rest[digits] == '.'))
            {
                digits++;
            }

            int letters = digits;
            while (letters < rest.Length && !char.IsAsciiDigit(rest[letters]) && rest[letters] != '.')
            {
                letters++;
            }

            if (digits == 0 || !decimal.TryParse(rest[..digits], NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture,
                out decimal number) || number > long.MaxValue)
            {
                throw new FormatException($"time: invalid duration \"{text}\"");
            }

            string unit = rest[digits..letters];
            if (unit.Length == 0)
            {
                throw new FormatException($"time: missing unit in duration \"{text}\"");
            }

            int index = Array.FindIndex(Units, u => u.Unit == unit);
            if (index < 0)
            {
                throw new FormatException($"time: unknown unit \"{unit}\" in duration \"{text}\"");
            }

            // Go drops the fraction of a nanosecond in each part. The minimum keeps the product within a decimal.
            ticks += Math.Round(Math.Min(number, ulong.MaxValue / Units[index].Ticks) * Units[index].Ticks, 2, MidpointRounding.ToZero);
            rest = rest[letters..];
        }

        return ticks > long.MaxValue
            ? throw new FormatException($"time: invalid duration \"{text}\"")
            : TimeSpan.FromTicks((long)Math.Round(negative ? -ticks : ticks, MidpointRounding.AwayFromZero));
    }

    /// <summary>Formats a duration in Go's style, such as <c>1m30s</c>.</summary>
    public static string Format(TimeSpan value)
    {
        if (value == TimeSpan.Zero)
        {
            return "0s";
        }

        StringBuilder text = new(value < TimeSpan.Zero ? "-" : "");
        value = value.Duration();
        if (value.Ticks < TimeSpan.TicksPerMicrosecond)
        {
            return text.Append(value.Nanoseconds).Append("ns").ToString();
        }

        if (value < TimeSpan.FromSeconds(1))
        {
            double micros = value.Ticks / 10.0;
            return text.Append(micros < 1000
                ? micros.ToString("0.###", CultureInfo.InvariantCulture) + "µs"
                : (micros / 1000).ToString("0.######", CultureInfo.InvariantCulture) + "ms").ToString();
        }

        long hours = (long)value.TotalHours;
        if (hours > 0)
        {
            text.Append(hours).Append('h');
        }

        if (hours > 0 || value.Minutes > 0)
        {
            text.Append(value.Minutes).Append('m');
        }

        double seconds = value.Seconds + ((value.Ticks % TimeSpan.TicksPerSecond) / (double)TimeSpan.TicksPerSecond);
        return text.Append(seconds.ToString("0.#######", CultureInfo.InvariantCulture)).Append('s').ToString();
    }
}
