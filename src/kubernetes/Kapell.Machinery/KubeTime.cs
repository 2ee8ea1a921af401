using System.Globalization;
using System.Text.RegularExpressions;

namespace Kapell.Machinery;

/// <summary>RFC 3339 times as Kubernetes writes them: metav1.Time to the second, MicroTime to the microsecond, always UTC.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static partial class KubeTime
{
    private const string RoundTrip = "0001-01-01T00:00:00.0000000Z";

    /// <summary>Formats a time in UTC as metav1.Time: <c>2006-01-02T15:04:05Z</c>.</summary>
    public static string Format(DateTimeOffset time) => Format(time, "yyyy-MM-ddTHH:mm:ss".Length);

    /// <summary>Formats a time in UTC as metav1.MicroTime, which leases and events use: <c>2006-01-02T15:04:05.000000Z</c>.</summary>
    public static string FormatMicro(DateTimeOffset time) => Format(time, "yyyy-MM-ddTHH:mm:ss.ffffff".Length);

    /// <summary>Parses RFC 3339 as Go's time.Parse does, with a required time zone. Digits finer than 100 ns are truncated.</summary>
    public static bool TryParse(string? text, out DateTimeOffset time)
    {
        time = default;
        if (text is null || text.Length is < 19 or > 64 || !(text[^1] == 'Z' || text[^6] is '+' or '-'))
        {
            return false;
        }

        if (TryParseUsual(text, out time))
        {
            return true;
        }

        GroupCollection parts = Rfc3339().Match(text).Groups;
        if (!DateTime.TryParseExact(parts["wall"].Value, "yyyy-MM-dd'T'H:mm:ss", CultureInfo.InvariantCulture, default, out DateTime wall))
        {
            return false;
        }

        // Go takes offsets up to a day, and a DateTimeOffset only up to 14 hours.
        long Number(string name, int digits) => long.Parse(parts[name].Value.PadRight(digits, '0'), CultureInfo.InvariantCulture);
        long offset = (Number("hours", 2) * TimeSpan.TicksPerHour) + (Number("minutes", 2) * TimeSpan.TicksPerMinute);
        long ticks = wall.Ticks + Number("ticks", 7) + (text[^6] == '-' ? offset : -offset);
        bool isInRange = ticks >= 0 && ticks <= DateTime.MaxValue.Ticks;
        time = isInRange ? new DateTimeOffset(ticks, TimeSpan.Zero) : default;
        return isInRange;
    }

    [GeneratedRegex(@"^(?<wall>[-0-9]{10}T(?!24)[0-9:]{7,8})([.,](?<ticks>[0-9]{1,7})[0-9]*)?"
        + @"(Z|[+-](?<hours>[01][0-9]|2[0-4]):(?<minutes>[0-5][0-9]|60))\z")]
    private static partial Regex Rfc3339();

    /// <summary>Cuts the round-trip format, which .NET writes several times faster than a custom one.</summary>
    private static string Format(DateTimeOffset time, int length)
    {
        Span<char> text = stackalloc char[RoundTrip.Length];
        time.UtcDateTime.TryFormat(text, out _, "O", CultureInfo.InvariantCulture);
        text[length] = 'Z';
        return new string(text[..(length + 1)]);
    }

    /// <summary>Parses the two forms that the server writes, padded to the round-trip format.</summary>
    private static bool TryParseUsual(string text, out DateTimeOffset time)
    {
        time = default;
        if (text is not { Length: 20 or 27 } || text[^1] != 'Z' || text.AsSpan(11, 2) is "24") // Go knows no hour 24.
        {
            return false;
        }

        Span<char> padded = stackalloc char[RoundTrip.Length];
        RoundTrip.CopyTo(padded);
        text.AsSpan(0, text.Length - 1).CopyTo(padded);
        return DateTimeOffset.TryParseExact(padded, "O", CultureInfo.InvariantCulture, DateTimeStyles.None, out time);
    }
}
