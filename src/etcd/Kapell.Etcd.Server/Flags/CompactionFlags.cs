using System.Globalization;
using Kapell.Base;

namespace Kapell.Etcd.Server.Flags;

/// <summary>The flags for automatic compaction of the key history.</summary>
internal sealed class CompactionFlags
{
    private const long HoursMax = 2_562_047; // The maximum of Go's time.Duration.
    private readonly FlagValue<string> _compactionMode;
    private readonly FlagValue<string> _compactionRetention;

    public CompactionFlags(FlagSet flags)
    {
        _compactionMode = flags.String("auto-compaction-mode", "periodic",
            "Whether --auto-compaction-retention is a time (periodic) or a count (revision).");
        _compactionRetention = flags.String("auto-compaction-retention", "0",
            "How much history to keep: a duration, hours or revisions. 0 keeps all.");
    }

    /// <summary>
    /// Returns the retention as a period or as a revision count. The unused one is zero; both are zero if auto-compaction is off.
    /// </summary>
    /// <exception cref="FlagException">The mode or the retention is invalid.</exception>
    public (TimeSpan Period, long Revisions) Settings()
    {
        string retention = _compactionRetention.Value;
        bool isNumber = long.TryParse(retention, NumberStyles.None, CultureInfo.InvariantCulture, out long number);
        switch (_compactionMode.Value)
        {
            case "revision":
                return isNumber ? (default, number) : throw new FlagException($"invalid --auto-compaction-retention \"{retention}\"");
            case "periodic":
                // A bare number means hours.
                // etcd: server/embed/config.go
                return isNumber ? (TimeSpan.FromHours(Math.Min(number, HoursMax)), 0) : (ParseDuration(retention), 0);
            case "":
                throw new FlagException("undefined auto-compaction-mode");
            default:
                throw new FlagException($"unknown auto-compaction-mode \"{_compactionMode.Value}\"");
        }
    }

    private static TimeSpan ParseDuration(string text)
    {
        try
        {
            TimeSpan retention = GoDuration.Parse(text);
            return retention >= TimeSpan.Zero ? retention
                : throw new FlagException($"--auto-compaction-retention must not be negative (set to {text})");
        }
        catch (FormatException e)
        {
            throw new FlagException($"error parsing CompactionRetention: {e.Message}");
        }
    }
}
