using Kapell.Storage.Backups;

namespace Kapell.Lifecycle;

/// <summary>A state that can be restored: a backup itself, or a record of its log.</summary>
/// <param name="Store">The etcd cluster id; null in the backups of older releases.</param>
/// <param name="Time">The label that the server's clock gave it.</param>
internal sealed record RestorePoint(string Backup, ClusterEpoch Epoch, ulong? Store, long Revision, DateTimeOffset Time);

/// <summary>Chooses the state to restore. Within one history the revisions give the order, whatever the clock said.</summary>
internal static class RestorePoints
{
    /// <param name="points">Older backups first, each followed by its log.</param>
    /// <param name="moment"><see cref="Timeline.End"/> for the newest state.</param>
    /// <returns>Null if all points are later.</returns>
    /// <exception cref="InvalidDataException">Epochs and times disagree about which history is the newest.</exception>
    public static RestorePoint? Choose(IEnumerable<RestorePoint> points, DateTimeOffset moment)
    {
        List<RestorePoint> candidates = [];
        foreach (IEnumerable<RestorePoint> history in points.GroupBy(static p => (p.Epoch, p.Store)))
        {
            RestorePoint[] ordered = [.. history.OrderBy(static p => p.Revision)];
            int found = Timeline.Find([.. ordered.Select(static p => p.Time)], moment);
            if (found >= 0)
            {
                candidates.Add(ordered[found]);
            }
        }

        RestorePoint? latest = candidates.MaxBy(static p => (p.Time, p.Revision));
        if (candidates.Find(p => p.Epoch != latest!.Epoch && p.Epoch.Number >= latest.Epoch.Number) is { } rival)
        {
            throw new InvalidDataException($"it has backups of two histories, and their times do not tell which is meant: name "
                + $"{latest!.Backup} (epoch {latest.Epoch}) or {rival.Backup} (epoch {rival.Epoch})");
        }

        return latest;
    }
}
