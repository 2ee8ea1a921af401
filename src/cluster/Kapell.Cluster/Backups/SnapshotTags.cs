using Kapell.Cluster.Restic;

namespace Kapell.Cluster.Backups;

/// <summary>The tags of the snapshots in a <see cref="VolumeRepository"/>, and the retention of those between backups.</summary>
internal static class SnapshotTags
{
    /// <summary>A snapshot with this tag stays as long as its backup, whose name follows <see cref="BackupName"/> in another tag.</summary>
    public const string OfBackup = "kapell", BackupName = "backup:";

    /// <summary>The tag of a snapshot that was taken for the period of its claim.</summary>
    public const string BetweenBackups = "kapell-period";

    public const string Incomplete = "incomplete", Unfrozen = "not-one-moment", Empty = "empty";

    /// <summary>All snapshots between backups stay for this long, and later one for each such span.</summary>
    public static readonly TimeSpan Span = TimeSpan.FromHours(1);

    public static bool IsBetweenBackups(this Snapshot snapshot) => snapshot.Tags.Contains(BetweenBackups);

    public static bool IsWhole(this Snapshot snapshot) => !snapshot.Tags.Intersect([Incomplete, Unfrozen]).Any();

    /// <summary>True for a snapshot of a backup that began after a time. One that began earlier may still end later.</summary>
    public static bool IsOfBackupAfter(this Snapshot snapshot, DateTimeOffset time) => snapshot.Tags
        .Any(tag => tag.StartsWith(BackupName, StringComparison.Ordinal) && ClusterBackup.TimeOf(tag[BackupName.Length..]) > time);

    /// <summary>Picks the snapshots between backups that have expired. Those from the future stay.</summary>
    /// <param name="since">The time of the oldest hourly one that may stay.</param>
    /// <param name="inBackups">The volumes of which a backup has a copy. Their last snapshot stays, and their last whole one.</param>
    /// <param name="isShort">True if room is short, so that the last <see cref="Span"/> is thinned out too.</param>
    public static IEnumerable<Snapshot> Expired(
        IEnumerable<Snapshot> snapshots, DateTimeOffset now, DateTimeOffset since, IReadOnlySet<string> inBackups, bool isShort)
    {
        bool IsRecent(Snapshot snapshot) => now - snapshot.Time <= Span;
        Snapshot[] best = [.. snapshots.Where(s => s.Time <= now).OrderByDescending(static s => (s.IsWhole(), s.Order))];
        IEnumerable<Snapshot> last = best.Where(s => inBackups.Contains(s.Volume) || IsRecent(s)).GroupBy(static s => s.Volume)
            .SelectMany(static ofVolume => new[] { ofVolume.First(), ofVolume.MaxBy(static s => s.Order)! });
        IEnumerable<Snapshot> hourly = best.Where(s => s.IsBetweenBackups() && s.Time >= since)
            .DistinctBy(static s => (s.Volume, s.Time.UtcTicks / Span.Ticks));
        return best.Where(s => s.IsBetweenBackups() && (isShort || !IsRecent(s))).Except(last).Except(hourly);
    }
}
