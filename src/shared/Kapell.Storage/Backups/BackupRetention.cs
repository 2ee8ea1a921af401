using Kapell.Base;

namespace Kapell.Storage.Backups;

/// <summary>The retention rule of full backups that each have a log of later changes.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class BackupRetention
{
    /// <summary>An interval of up to this fraction of the retention always counts in full: six hours of a week.</summary>
    private const int IntervalsMax = 28;

    /// <summary>
    /// Picks the backups whose successor is older than the retention, oldest first. An unusually long interval counts as a usual one,
    /// because it is a downtime or a jump of the clock. The newest <paramref name="keptMin"/> backups stay, and those from the future.
    /// </summary>
    public static IEnumerable<T> Expired<T>(
        IEnumerable<(T Backup, DateTimeOffset TakenAt)> backups, DateTimeOffset now, TimeSpan retention, int keptMin)
    {
        Check.That(keptMin >= 1);
        (T Backup, DateTimeOffset TakenAt)[] ordered = [.. backups.Where(b => b.TakenAt <= now).OrderBy(static b => b.TakenAt)];
        if (ordered.Length <= keptMin)
        {
            return [];
        }

        long[] intervals = [.. ordered.Zip(ordered.Skip(1), static (older, newer) => (newer.TakenAt - older.TakenAt).Ticks).Order()];
        long usual = Math.Max(intervals[(intervals.Length - 1) / 2], retention.Ticks / IntervalsMax);
        long age = 0;
        DateTimeOffset later = now;
        for (int i = ordered.Length - 1; i > 0; i--)
        {
            age += Math.Min((later - ordered[i].TakenAt).Ticks, usual);
            later = ordered[i].TakenAt;
            if (age >= retention.Ticks)
            {
                return ordered.Take(Math.Min(i, ordered.Length - keptMin)).Select(static b => b.Backup);
            }
        }

        return [];
    }
}
