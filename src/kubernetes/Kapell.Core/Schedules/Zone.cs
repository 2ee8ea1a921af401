using NodaTime;
using NodaTime.TimeZones;

namespace Kapell.Core.Schedules;

/// <summary>An IANA time zone. The database is embedded, so the host needs no tzdata and all components know the same zones.</summary>
public sealed class Zone
{
    private const int PartCharsMax = 14;
    private readonly Func<DateTimeOffset, TimeSpan> _offset;

    private Zone(Func<DateTimeOffset, TimeSpan> offset) => _offset = offset;

    /// <summary>The UTC time zone.</summary>
    public static Zone Utc { get; } = new(static _ => TimeSpan.Zero);

    /// <summary>Wraps a .NET time zone. Used for the host's local zone.</summary>
    public static Zone Of(TimeZoneInfo zone) => new(zone.GetUtcOffset);

    /// <summary>Finds a zone by its case-sensitive IANA name. Returns null for an unknown name.</summary>
    public static Zone? Find(string name)
    {
        if (name == "UTC")
        {
            return Utc;
        }

        // NodaTime's providers also accept UTC offsets as names; only names from the IANA database are valid here.
        if (!TzdbDateTimeZoneSource.Default.CanonicalIdMap.ContainsKey(name))
        {
            return null;
        }

        DateTimeZone zone = TzdbDateTimeZoneSource.Default.ForId(name);
        return new Zone(time => zone.GetUtcOffset(Instant.FromDateTimeOffset(time)).ToTimeSpan());
    }

    /// <summary>Validates a CronJob's <c>timeZone</c>. Returns upstream's error message, or null if the name is valid.</summary>
    /// <remarks>Kubernetes: pkg/apis/batch/validation validateTimeZone</remarks>
    public static string? FaultOf(string name) =>
        name.Length == 0 ? "timeZone must be nil or non-empty string"
        : !name.Split('/').All(IsPart) ? "unknown time zone " + name
        : name.Equals("Local", StringComparison.OrdinalIgnoreCase)
        ? "timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones"
        : Find(name) is null ? "unknown time zone " + name
        : null;

    /// <summary>Returns the zone's UTC offset at the given time.</summary>
    public TimeSpan OffsetAt(DateTimeOffset time) => _offset(time);

    /// <summary>
    /// Converts a wall-clock time to an instant. For a time that daylight saving skips or repeats, it picks the same offset as Go's
    /// time.Date.
    /// </summary>
    public DateTimeOffset At(DateTime wall)
    {
        DateTimeOffset asUtc = new(wall, TimeSpan.Zero);
        return asUtc - OffsetAt(asUtc - OffsetAt(asUtc));
    }

    private static bool IsPart(string part) =>
        part.Length is > 0 and <= PartCharsMax && part is not ("." or "..") && part[0] != '-'
            && part.All(static c => char.IsAsciiLetterOrDigit(c) || c is '.' or '-' or '_' or '+');
}
