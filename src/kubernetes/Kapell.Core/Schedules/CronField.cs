using System.Globalization;

namespace Kapell.Core.Schedules;

/// <summary>The set of values that one field of a cron schedule matches.</summary>
internal readonly struct CronField
{
    public static readonly Bounds Minutes = new(0, 59, []);
    public static readonly Bounds Hours = new(0, 23, []);
    public static readonly Bounds Days = new(1, 31, []);
    public static readonly Bounds Months = new(1, 12, ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"]);
    public static readonly Bounds Weekdays = new(0, 6, ["sun", "mon", "tue", "wed", "thu", "fri", "sat"]);
    private readonly ulong _bits;

    private CronField(ulong bits, bool star)
    {
        _bits = bits;
        IsStar = star;
    }

    /// <summary>True if the field is a wildcard (<c>*</c> or <c>?</c>) without a step above 1.</summary>
    public bool IsStar { get; }

    public bool Has(int value) => (_bits & (1UL << value)) != 0;

    /// <exception cref="FormatException">The field is invalid. The message matches upstream's.</exception>
    public static CronField Parse(string field, Bounds bounds)
    {
        ulong bits = 0;
        bool star = false;
        foreach (string range in field.Split(',', StringSplitOptions.RemoveEmptyEntries))
        {
            (long first, long last, long step, bool all) = Range(range, bounds);
            star |= all;
            for (long i = first; i <= last; i += Math.Min(step, last + 1))
            {
                bits |= 1UL << (int)i;
            }
        }

        return new CronField(bits, star);
    }

    private static (long First, long Last, long Step, bool All) Range(string text, Bounds bounds)
    {
        string[] stepped = text.Split('/');
        string[] ends = stepped[0].Split('-');
        bool star = ends[0] is "*" or "?";
        long first = star ? bounds.Min : Value(ends[0], bounds);
        long last = star ? bounds.Max : ends.Length switch
        {
            1 => first,
            2 => Value(ends[1], bounds),
            _ => throw new FormatException("too many hyphens: " + text),
        };
        long step = stepped.Length switch
        {
            1 => 1,
            2 => Number(stepped[1]),
            _ => throw new FormatException("too many slashes: " + text),
        };
        last = stepped.Length == 2 && ends.Length == 1 ? bounds.Max : last; // N/STEP means N-MAX/STEP
        return first < bounds.Min ? throw new FormatException($"beginning of range ({first}) below minimum ({bounds.Min}): {text}")
            : last > bounds.Max ? throw new FormatException($"end of range ({last}) above maximum ({bounds.Max}): {text}")
            : first > last ? throw new FormatException($"beginning of range ({first}) beyond end of range ({last}): {text}")
            : step == 0 ? throw new FormatException("step of range should be a positive number: " + text)
            : (first, last, step, star && step == 1);
    }

    private static long Value(string text, Bounds bounds) =>
        Array.IndexOf(bounds.Names, text.ToLowerInvariant()) is >= 0 and var at ? at + bounds.Min : Number(text);

    private static long Number(string text)
    {
        bool digits = text.TrimStart('+', '-') is { Length: > 0 } rest && rest.Length >= text.Length - 1 && rest.All(char.IsAsciiDigit);
        if (!digits || !long.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out long number))
        {
            throw new FormatException(
                $"failed to parse int from {text}: strconv.Atoi: parsing \"{text}\": {(digits ? "value out of range" : "invalid syntax")}");
        }

        return number >= 0 ? number : throw new FormatException($"negative number ({number}) not allowed: {text}");
    }

    internal sealed record Bounds(int Min, int Max, string[] Names);
}
