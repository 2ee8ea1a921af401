using Kapell.Cluster.Restic;

namespace Kapell.Cluster.Backups;

/// <summary>The tags of the snapshots in a <see cref="VolumeRepository"/>, and the retention of those between backups.</summary>
internal static class SnapshotTags
{
    /// <summary>A snapshot with this tag stays as long as its backup, whose name follows <see cref="BackupName"/> in another tag.</summary>
    public const string OfBackup = "kapell", BackupName = "backup:";

    /// <summary>The tag of a snapshot that was taken for the period of its claim.</summary>
    public const string BetweenBackups = "kapell-period";

    /// <summary>Begins the tag of a snapshot between backups that names the last backup of its volume that has been saved.</summary>
    public const string AfterBackup = "after:";

    /// <summary>Begins the tag that the snapshots of one copy share. An ID, a colon and the number of these snapshots follow.</summary>
    private const string Group = "group:";

    public const string Incomplete = "incomplete", Unfrozen = "not-one-moment", Empty = "empty";

    /// <summary>All snapshots between backups stay for this long, and later one for each such span.</summary>
    public static readonly TimeSpan Span = TimeSpan.FromHours(1);

    public static bool IsBetweenBackups(this Snapshot snapshot) => snapshot.Tags.Contains(BetweenBackups);

    public static bool IsWhole(this Snapshot snapshot) => !snapshot.Tags.Intersect([Incomplete, Unfrozen]).Any();

    /// <returns>Null if the snapshot has no tag with that prefix.</returns>
    public static string? ValueOf(this Snapshot snapshot, string prefix) =>
        Array.Find(snapshot.Tags, tag => tag.StartsWith(prefix, StringComparison.Ordinal))?[prefix.Length..];

    /// <summary>True for a snapshot of a backup that began after a time. One that began earlier may still end later.</summary>
    public static bool IsOfBackupAfter(this Snapshot snapshot, DateTimeOffset time) =>
        snapshot.ValueOf(BackupName) is { } backup && ClusterBackup.TimeOf(backup) > time;

    /// <summary>True if a snapshot's tag proves that no backup after a time was saved before the snapshot.</summary>
    public static bool FollowsNoBackupAfter(this Snapshot snapshot, DateTimeOffset time) =>
        snapshot.ValueOf(AfterBackup) is { } backup && (ClusterBackup.TimeOf(backup) ?? time) <= time;

    public static string NewGroup(int count) => $"{Group}{Guid.NewGuid():N}:{count}";

    /// <summary>
    /// Adds the tag <see cref="Unfrozen"/> to the snapshots of a copy that lacks some. A copy's snapshots are written, uploaded and
    /// deleted one by one, so an interruption leaves a part of them.
    /// </summary>
    public static List<Snapshot> MarkTorn(IReadOnlyCollection<Snapshot> snapshots)
    {
        Dictionary<string, int> counts = snapshots.Select(GroupOf).OfType<string>().CountBy(static group => group).ToDictionary();
        bool IsTorn(Snapshot snapshot) => GroupOf(snapshot) is { } group && group.Split(':')[^1] != $"{counts[group]}";
        return [.. snapshots.Select(snapshot => IsTorn(snapshot) ? snapshot with { Tags = [.. snapshot.Tags, Unfrozen] } : snapshot)];
    }

    /// <summary>Picks the snapshots between backups that have expired. Those from the future stay, and a copy's stay together.</summary>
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
        Snapshot[] spare = [.. best.Where(s => s.IsBetweenBackups() && (isShort || !IsRecent(s))).Except(last).Except(hourly)];
        HashSet<string> stayingGroups = [.. best.Except(spare).Select(GroupOf).OfType<string>()];
        return spare.Where(s => GroupOf(s) is not { } group || !stayingGroups.Contains(group));
    }

    private static string? GroupOf(Snapshot snapshot) => snapshot.ValueOf(Group);
}
