using Kapell.Cluster.DataFolder;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Backups;

/// <summary>Deletes a server's backups that are too old or too large together, except the <see cref="LastCopies"/>.</summary>
internal sealed class BackupSweep(ClusterLayout layout, TimeProvider time)
{
    private const int KeptWhateverTheSize = 2;
    private readonly BackupExpiry _expiry = new(layout, time);

    /// <inheritdoc cref="BackupKeeper.BytesMax"/>
    public long BytesMax { get; init; } = long.MaxValue;

    /// <inheritdoc cref="BackupKeeper.LogBytesMax"/>
    public long LogBytesMax { get; init; } = long.MaxValue;

    /// <param name="volumes">The volumes whose last copies must stay; null if they are unknown.</param>
    /// <returns>The size of the backups and repositories that are left, without the logs.</returns>
    public async Task<long> RunAsync(string[]? volumes, CancellationToken stopping)
    {
        string PathOf(string name) => Path.Combine(layout.Backups, name);
        string[] names = [.. ClusterBackup.List(layout.Backups).Select(static f => f.Name).Where(n => ClusterBackup.TimeOf(n) is not null)];
        IReadOnlyList<string> expired = await _expiry.ExpiredAsync(names, name => Task.FromResult(BackupContents.HeadOf(PathOf(name))));
        LastCopies last = new(layout, time);
        last.Note(volumes, expired);
        HashSet<string> kept = [.. last.Find(), .. last.FindUnreadable()];
        foreach (string old in expired.Select(PathOf).Except(kept))
        {
            _expiry.Delete(old);
        }

        last.Save();
        List<FileInfo> own = [];
        foreach (FileInfo backup in names.Select(name => new FileInfo(PathOf(name))).Where(static file => file.Exists))
        {
            byte[] head = BackupContents.HeadOf(backup.FullName);
            _expiry.Remember(head);
            own.AddRange(_expiry.IsOurs(head) ? [backup] : []);
        }

        List<FileInfo> past = own.FindAll(backup => ClusterBackup.TimeOf(backup.Name) <= time.GetUtcNow());
        long bytes = await Task.Run(() => Shrink(past, kept, stopping), stopping);
        DeleteOldLogs(own);
        return bytes;
    }

    /// <param name="own">The newest first.</param>
    private long Shrink(List<FileInfo> own, HashSet<string> kept, CancellationToken stopping)
    {
        Stack<FileInfo> spare = new(own.Skip(KeptWhateverTheSize).Where(backup => !kept.Contains(backup.FullName)));
        DateTimeOffset? copiesSince = null;
        while (true)
        {
            // While restic has a lock, the deletion of a backup frees nothing, and so all would go.
            bool isFreed = VolumeRepository.Expire(layout, time, stopping, copiesSince);
            long bytes = own.Sum(static backup => backup.Length) + VolumeRepository.Bytes(layout);
            if (bytes <= BytesMax || !isFreed || copiesSince == DateTimeOffset.MaxValue)
            {
                return bytes;
            }

            if (copiesSince is null)
            {
                copiesSince = DateTimeOffset.MinValue; // The last hour's copies are thinned out before a backup goes.
                continue;
            }

            if (spare.TryPop(out FileInfo? oldest))
            {
                own.Remove(oldest);
                _expiry.Delete(oldest.FullName);
            }

            copiesSince = spare.TryPeek(out FileInfo? next) ? ClusterBackup.TimeOf(next.Name)!.Value : DateTimeOffset.MaxValue;
        }
    }

    private void DeleteOldLogs(List<FileInfo> own)
    {
        long bytes = 0;
        foreach (FileInfo log in own.Select(static backup => new FileInfo(backup.FullName + BackupLog.Ending)).Where(static f => f.Exists))
        {
            bytes += log.Length;
            if (bytes > LogBytesMax)
            {
                log.Delete();
            }
        }
    }
}
