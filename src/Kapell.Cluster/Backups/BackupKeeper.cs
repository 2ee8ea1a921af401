using Kapell.Client;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Backups;

/// <summary>
/// Saves the cluster every six hours into the folder <c>backups</c> of each server, appends the store's changes to the log of the newest
/// backup every ten seconds, and keeps a week of both.
/// </summary>
internal sealed class BackupKeeper(ClusterLayout layout, string server, int etcdPort, Func<string, Task> say, TimeProvider time)
{
    private static readonly TimeSpan Every = TimeSpan.FromHours(6);
    private static readonly TimeSpan LogEvery = TimeSpan.FromSeconds(10);

    /// <summary>The delay before a new cluster's first backup, after a failed backup, and between two uploads of the log.</summary>
    private static readonly TimeSpan LongPause = TimeSpan.FromMinutes(10);

    /// <summary>The minimum time from a start or a backup to the next backup.</summary>
    private static readonly TimeSpan ShortPause = TimeSpan.FromMinutes(1);

    private (long Since, TimeSpan Length) _pause = (time.GetTimestamp(), List(layout).Count == 0 ? LongPause : ShortPause);
    private long _copied = time.GetTimestamp();
    private BackupLogWriter? _log;
    private string? _ended; // the backup whose log cannot be extended

    /// <summary>True if each backup also holds this machine's local-path volumes.</summary>
    public bool WithVolumes { get; init; }

    /// <summary>
    /// Size limit of all backup logs together; the oldest are deleted first. A log with a quarter of this size triggers a new backup.
    /// </summary>
    public long LogBytesMax { get; init; } = 1L << 30;

    /// <summary>Lists this server's backups, the newest first.</summary>
    public static IReadOnlyList<FileInfo> List(ClusterLayout layout) => ClusterBackup.List(layout.Backups);

    /// <summary>Uploads the two newest backups with their logs, if a bucket is configured.</summary>
    public static async Task CopyAsync(ClusterLayout layout, string server, TimeProvider time, CancellationToken stopping)
    {
        BackupCopies copies = new(layout, time);
        if (copies.Place is not null && List(layout) is [_, ..] all)
        {
            // The second newest backup is included because its log has grown since the last upload.
            await copies.CopyAsync([.. all.Where(static f => ClusterBackup.TimeOf(f.Name) is not null).Take(2)], server, stopping);
        }
    }

    public async Task RunAsync(CancellationToken stopping)
    {
        while (true)
        {
            await time.DelayAsync(LogEvery, stopping);
            await LookAsync(stopping);
        }
    }

    /// <summary>Extends the newest backup's log, then makes a backup and uploads copies if they are due.</summary>
    public async Task LookAsync(CancellationToken stopping)
    {
        // Skip files without a timestamp in their name and files from the future: they would sort as the newest for ever.
        FileInfo? newest = List(layout).FirstOrDefault(f => ClusterBackup.TimeOf(f.Name) <= time.GetUtcNow());
        bool isLogged = newest is not null && await ExtendLogAsync(newest, stopping);
        bool isDue = !isLogged || time.GetUtcNow() - ClusterBackup.TimeOf(newest!.Name) >= Every
            || LogOf(newest) is { Exists: true } log && log.Length > LogBytesMax / 4;
        bool saves = isDue && time.GetElapsedTime(_pause.Since) >= _pause.Length;
        if (saves)
        {
            bool isSaved = await TryAsync("saved", () => SaveAsync(stopping), stopping);
            _pause = (time.GetTimestamp(), isSaved ? ShortPause : LongPause);
        }

        if (saves || time.GetElapsedTime(_copied) >= LongPause)
        {
            await TryAsync("copied into the bucket", () => CopyAsync(layout, server, time, stopping), stopping);
            _copied = time.GetTimestamp();
        }
    }

    private static FileInfo LogOf(FileInfo backup) => new(backup.FullName + BackupLog.Ending);

    /// <returns>False when a new backup is needed to log further changes.</returns>
    private async Task<bool> ExtendLogAsync(FileInfo backup, CancellationToken stopping)
    {
        if (_ended == backup.FullName)
        {
            return false;
        }

        try
        {
            _log = _log?.Backup == backup.FullName ? _log : new BackupLogWriter(layout, backup.FullName, etcdPort, time);
            if (await _log.ExtendAsync(stopping))
            {
                return true;
            }
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            await say($"the log of {backup.Name} ends, and a new backup follows: {e.Message}");
        }

        _ended = backup.FullName;
        return false;
    }

    private async Task SaveAsync(CancellationToken stopping)
    {
        Directory.CreateDirectory(layout.Backups);
        PrivateFile.SetMode(layout.Backups, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        BackupFacts saved = await new ClusterBackup(layout, time).SaveAsync(
            Path.Combine(layout.Backups, ClusterBackup.NameAt(time.GetUtcNow())), etcdPort, WithVolumes, stopping);
        if (saved.LeftOut.Length > 0)
        {
            await say(saved.LeftOut);
        }

        BackupExpiry expiry = new(layout, time);
        string PathOf(string name) => Path.Combine(layout.Backups, name);
        string[] names = [.. List(layout).Where(static f => ClusterBackup.TimeOf(f.Name) is not null).Select(static f => f.Name)];
        foreach (string old in await expiry.ExpiredAsync(names, name => Task.FromResult(SealedFile.HeadOf(PathOf(name)))))
        {
            File.Delete(PathOf(old) + BackupLog.Ending);
            File.Delete(PathOf(old));
        }

        long bytes = 0;
        foreach (string backup in names.Select(PathOf).Where(File.Exists))
        {
            byte[] head = SealedFile.HeadOf(backup);
            expiry.Remember(head);
            if (LogOf(new FileInfo(backup)) is { Exists: true } log && expiry.IsOurs(head) && (bytes += log.Length) > LogBytesMax)
            {
                log.Delete();
            }
        }
    }

    /// <summary>Runs one backup step and reports its failure, so that no error ends the backup loop.</summary>
    private async Task<bool> TryAsync(string what, Func<Task> work, CancellationToken stopping)
    {
        try
        {
            await work();
            return true;
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            await say($"the cluster could not be {what}, and it is tried again in {LongPause.TotalMinutes:0} minutes: {e.Message}");
            return false;
        }
    }
}
