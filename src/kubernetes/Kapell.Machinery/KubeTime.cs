using System.Globalization;

namespace Kapell.Machinery;

/// <summary>RFC 3339 times as Kubernetes writes them: metav1.Time to the second, MicroTime to the microsecond, always UTC.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class KubeTime
{
    private const string RoundTrip = "0001-01-01T00:00:00.0000000Z";
    private static readonly string[] Forms =
    [
        "yyyy-MM-dd'T'HH:mm:ssK", "yyyy-MM-dd'T'HH:mm:ss.FFFFFFFK",
    ];

    /// <summary>Formats a time in UTC as metav1.Time: <c>2006-01-02T15:04:05Z</c>.</summary>
    public static string Format(DateTimeOffset time) => Format(time, "yyyy-MM-ddTHH:mm:ss".Length);

    /// <summary>Formats a time in UTC as metav1.MicroTime, which leases and events use: <c>2006-01-02T15:04:05.000000Z</c>.</summary>
    public static string FormatMicro(DateTimeOffset time) => Format(time, "yyyy-MM-ddTHH:mm:ss.ffffff".Length);

    /// <summary>Parses strict RFC 3339, with a required time zone. Digits finer than 100 ns are truncated.</summary>
    public static bool TryParse(string? text, out DateTimeOffset time)
    {
        time = default;
        if (text is null || text.Length is < 20 or > 64 || !(text[^1] == 'Z' || text[^6] is '+' or '-'))
        {
            return false;
        }

        if (TryParseUsual(text, out time))
        {
            return true;
        }

        int dot = text.IndexOf('.', StringComparison.Ordinal);
        if (dot >= 0)
        {
            int end = dot + 1;
            while (end < text.Length && char.IsAsciiDigit(text[end]))
            {
                end++;
            }

            text = end - dot > 8 ? text[..(dot + 8)] + text[end..] : text;
        }

        return DateTimeOffset.TryParseExact(
            text, Forms, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal | DateTimeStyles.AdjustToUniversal, out time);
    }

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
        if (text is not { Length: 20 or 27 } || text[^1] != 'Z')
        {
            return false;
        }

        Span<char> padded = stackalloc char[RoundTrip.Length];
        RoundTrip.CopyTo(padded);
        text.AsSpan(0, text.Length - 1).CopyTo(padded);
        return DateTimeOffset.TryParseExact(padded, "O", CultureInfo.InvariantCulture, DateTimeStyles.None, out time);
    }
}
