using System.Globalization;
using System.Text.RegularExpressions;
using Kapell.Base;

namespace Kapell.Story.Asking;

/// <summary>Parses a past time in the forms that users type, such as "10 minutes ago" or "14:05".</summary>
internal static partial class PastTime
{
    public const string Examples = "\"10 minutes ago\", 2h, yesterday, 14:05 or 2026-12-24T14:05:00Z";

    /// <param name="zone">The time zone for times that do not specify one.</param>
    /// <exception cref="FlagException">The text is not a time, or is in the future.</exception>
    public static DateTimeOffset Parse(string text, DateTimeOffset now, TimeZoneInfo zone)
    {
        DateTimeOffset moment = Read(text.Trim(), now, zone) ?? throw new FlagException($"\"{text}\" is not a time: try {Examples}");
        return moment <= now ? moment : throw new FlagException($"\"{text}\" is in the future");
    }

    private static DateTimeOffset? Read(string text, DateTimeOffset now, TimeZoneInfo zone)
    {
        if (text is "now" or "yesterday")
        {
            return text == "now" ? now : now - TimeSpan.FromDays(1);
        }

        if (Ago().Match(text) is { Success: true } ago
            && double.TryParse(ago.Groups[1].Value, CultureInfo.InvariantCulture, out double number))
        {
            double seconds = number * ago.Groups[2].Value[0] switch { 's' => 1, 'm' => 60, 'h' => 3600, 'd' => 86400, _ => 7 * 86400 };
            return seconds < 1e9 ? now - TimeSpan.FromSeconds(seconds) : null;
        }

        if (GoDurations().IsMatch(text))
        {
            return now - GoDuration.Parse(text);
        }

        if (!DateTime.TryParse(text, CultureInfo.InvariantCulture, DateTimeStyles.AdjustToUniversal, out DateTime time))
        {
            return null;
        }

        if (time.Kind == DateTimeKind.Utc)
        {
            return new DateTimeOffset(time);
        }

        // A time without a date means today. DateTime.TryParse takes that date from the system clock, so replace it.
        DateTime local = ClockTime().IsMatch(text) ? TimeZoneInfo.ConvertTime(now, zone).Date + time.TimeOfDay : time;
        return new DateTimeOffset(local, zone.GetUtcOffset(local));
    }

    [GeneratedRegex(@"^(\d+(?:\.\d+)?)\s*(s|sec|seconds?|m|min|minutes?|h|hours?|d|days?|w|weeks?)(\s+ago)?$")]
    private static partial Regex Ago();

    [GeneratedRegex(@"^(\d+(\.\d+)?(h|m|s))+$")]
    private static partial Regex GoDurations();

    [GeneratedRegex(@"^\d{1,2}:\d{2}(:\d{2})?$")]
    private static partial Regex ClockTime();
}
