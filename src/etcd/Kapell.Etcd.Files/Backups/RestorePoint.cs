using System.Globalization;

namespace Kapell.Etcd.Files.Backups;

/// <summary>The target of a restore: a revision, a time, or (with neither) the end of the backups.</summary>
internal readonly record struct RestorePoint(long? Revision, DateTimeOffset? Time)
{
    public override string ToString() => Revision is { } revision ? string.Create(CultureInfo.InvariantCulture, $"revision {revision}")
        : Time is { } time ? "the time " + Show(time)
        : "the newest revision";

    public static string Show(DateTimeOffset time) =>
        time.UtcDateTime.ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);

    /// <summary>True if the full backup was taken at or before this restore point.</summary>
    public bool IsReachableFrom(BackupInfo info) =>
        (Revision is null || info.Revision <= Revision) && (Time is null || info.TakenAt <= Time);
}
