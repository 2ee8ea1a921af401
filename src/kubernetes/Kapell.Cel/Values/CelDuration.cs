using System.Globalization;
using System.Text.RegularExpressions;

namespace Kapell.Cel.Values;

/// <summary>A duration in nanoseconds. As a CEL value it is a <see cref="TimeSpan"/> wherever that is exact.</summary>
internal readonly partial record struct CelDuration(long Nanoseconds)
{
    public const long Second = 1_000_000_000;

    public TimeSpan Truncated => new(Nanoseconds / TimeSpan.NanosecondsPerTick);

    public static CelDuration From(object value) =>
        value as CelDuration? ?? Checked((Int128)((TimeSpan)value).Ticks * TimeSpan.NanosecondsPerTick);

    public static object ValueOf(Int128 nanoseconds) =>
        nanoseconds % TimeSpan.NanosecondsPerTick == 0 ? Checked(nanoseconds).Truncated : Checked(nanoseconds);

    /// <summary>Parses Go's syntax, such as <c>1h30m</c>; null if the text is no duration.</summary>
    public static object? Parse(string text)
    {
        Match match = GoSyntax().Match(text);
        decimal sum = 0;
        foreach ((Capture number, Capture unit) in match.Groups["number"].Captures.Zip(match.Groups["unit"].Captures))
        {
            if (!decimal.TryParse(number.Value, CultureInfo.InvariantCulture, out decimal count) || count > 1e19m / Worth(unit.Value))
            {
                return null;
            }

            sum += decimal.Truncate(count * Worth(unit.Value)) * (text[0] == '-' ? -1 : 1);
        }

        return match.Success && sum is >= long.MinValue and <= long.MaxValue ? ValueOf((long)sum) : null;
    }

    /// <summary>Parses a string of OpenAPI's format <c>duration</c>, which also allows <c>1d</c> and <c>3 weeks</c>.</summary>
    public static object? ParseField(string text)
    {
        if (Parse(text) is { } exact)
        {
            return exact;
        }

        long? sum = null;
        foreach (Match term in Term().Matches(text))
        {
            long worth = Worth(term.Groups[2].Value.ToLowerInvariant());
            if (!long.TryParse(term.Groups[1].Value, CultureInfo.InvariantCulture, out long count))
            {
                return null;
            }

            sum = worth == 0 ? sum : unchecked((sum ?? 0) + (count * worth));
        }

        return sum is { } nanoseconds ? ValueOf(nanoseconds) : null;
    }

    public override string ToString()
    {
        // cel-go prints the seconds as a double, without an exponent.
        string seconds = ((Nanoseconds / Second) + (Nanoseconds % Second / 1e9)).ToString(CultureInfo.InvariantCulture);
        return decimal.Parse(seconds, NumberStyles.Float, CultureInfo.InvariantCulture).ToString(CultureInfo.InvariantCulture) + "s";
    }

    private static CelDuration Checked(Int128 nanoseconds) =>
        nanoseconds >= long.MinValue && nanoseconds <= long.MaxValue ? new((long)nanoseconds) : throw new CelException("duration overflow");

    private static long Worth(string unit) => (LongUnit().Match(unit) is { Success: true } word ? word.Value : unit) switch
    {
        "ns" or "nano" => 1,
        "us" or "µs" or "μs" or "micro" => 1000,
        "ms" or "milli" => 1_000_000,
        "s" or "sec" => Second,
        "m" or "min" => 60 * Second,
        "h" or "hr" or "hour" => 3600 * Second,
        "d" or "day" => 24 * 3600 * Second,
        "w" or "wk" or "week" => 7 * 24 * 3600 * Second,
        _ => 0,
    };

    [GeneratedRegex(@"^[-+]?(0|(?>(?<number>[0-9.]+)(?<unit>[nuµμm]?s|m|h))+)\z")]
    private static partial Regex GoSyntax();

    [GeneratedRegex(@"(?<![0-9])([0-9]+)\s*([A-Za-zµ]+)")]
    private static partial Regex Term();

    [GeneratedRegex("^(nano|micro|milli|sec|min|hour|day|week)")]
    private static partial Regex LongUnit();
}
