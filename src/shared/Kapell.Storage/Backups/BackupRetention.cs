namespace Kapell.Storage.Backups;

/// <summary>The retention rule of full backups that each have a log of later changes.</summary>
internal static class BackupRetention
{
    /// <summary>
    /// Picks the backups that no restore to <paramref name="boundary"/> or later needs, oldest first: those with a successor that was taken
    /// by then.
    /// </summary>
    /// <param name="keptMin">The number of newest backups that stay whatever their age; at least 1.</param>
    public static IEnumerable<T> Expired<T>(IEnumerable<(T Backup, DateTimeOffset TakenAt)> backups, DateTimeOffset boundary, int keptMin)
    {
        (T Backup, DateTimeOffset TakenAt)[] ordered = [.. backups.OrderBy(static b => b.TakenAt)];
        for (int i = 0; i + keptMin < ordered.Length && ordered[i + 1].TakenAt <= boundary; i++)
        {
            yield return ordered[i].Backup;
        }
    }
}
