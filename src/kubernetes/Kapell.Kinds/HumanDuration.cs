using System.Globalization;
using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.ApiServer.Tables;

/// <summary>Formats durations as <c>kubectl get</c> does: at most two units, with less precision for longer durations.</summary>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/util/duration HumanDuration</remarks>
public static class HumanDuration
{
    private const string Unknown = "<unknown>";

    /// <summary>Formats a duration, such as <c>90s</c>, <c>5m30s</c> or <c>3h</c>.</summary>
    public static string Format(TimeSpan duration)
    {
        long seconds = (long)duration.TotalSeconds;
        long minutes = (long)duration.TotalMinutes;
        long hours = (long)duration.TotalHours;
        return seconds switch
        {
            // Tolerate a clock skew of less than two seconds: show it as 0s.
            < -1 => "<invalid>",
            < 0 => "0s",
            < 120 => $"{seconds}s",
            _ when minutes < 10 => Pair(minutes, "m", seconds % 60, "s"),
            _ when minutes < 180 => $"{minutes}m",
            _ when hours < 8 => Pair(hours, "h", minutes % 60, "m"),
            _ when hours < 48 => $"{hours}h",
            _ when hours < 24 * 8 => Pair(hours / 24, "d", hours % 24, "h"),
            _ when hours < 24 * 365 * 2 => $"{hours / 24}d",
            _ when hours < 24 * 365 * 8 => Pair(hours / 24 / 365, "y", hours / 24 % 365, "d"),
            _ => $"{hours / 24 / 365}y",
        };
    }

    /// <summary>Formats the time since an RFC 3339 timestamp; <c>&lt;unknown&gt;</c> if the timestamp is empty or invalid.</summary>
    public static string Since(string time, DateTimeOffset now) =>
        TryParse(time, out DateTimeOffset then) ? Format(now - then) : Unknown;

    /// <summary>Formats the time since an object's creationTimestamp, for the AGE column.</summary>
    public static string Age(JsonElement anObject, DateTimeOffset now) => Since(anObject.Get("metadata").Text("creationTimestamp"), now);

    /// <summary>Parses a timestamp and converts it to UTC; one without an offset is taken as UTC.</summary>
    public static bool TryParse(string time, out DateTimeOffset value) => KubeTime.TryParse(time, out value)
        || DateTimeOffset.TryParse(time, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal | DateTimeStyles.AdjustToUniversal,
            out value);

    private static string Pair(long big, string bigUnit, long small, string smallUnit) =>
        small == 0 ? $"{big}{bigUnit}" : $"{big}{bigUnit}{small}{smallUnit}";
}
