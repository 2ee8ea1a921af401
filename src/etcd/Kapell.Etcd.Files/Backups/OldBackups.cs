using Kapell.Storage;
using Kapell.Storage.Backups;
using Kapell.Storage.Checkpoints;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Files.Backups;

/// <summary>Deletes a member's unfinished and expired backups.</summary>
/// <param name="directory">The member's backup folder.</param>
internal sealed class OldBackups(IDisk disk, string directory, ILogger logger)
{
    private readonly HashSet<string> _unreadable = [];

    /// <summary>Deletes the expired backups of all histories (see <see cref="BackupRetention"/>).</summary>
    /// <param name="retention">How far back a time must stay restorable.</param>
    /// <param name="history">The folder of the current history, which is kept.</param>
    /// <param name="current">The folder of the open backup, which is kept.</param>
    public void DeleteOld(DateTimeOffset now, TimeSpan retention, string history, string current)
    {
        List<(BackupFolder Place, DateTimeOffset TakenAt)> whole = [];
        foreach (BackupHistory one in BackupHistory.Of(directory))
        {
            IReadOnlyList<BackupFolder> places = BackupFolder.Of(one.Directory);
            foreach (BackupFolder place in places)
            {
                if (!place.IsFinished)
                {
                    Delete(place, current);
                }
                else if (ReadInfo(place) is { } info)
                {
                    whole.Add((place, info.TakenAt));
                }
            }

            if (places.Count == 0 && one.Directory != history && one.Directory != directory)
            {
                Attempt(one.Directory, () => Directory.Delete(one.Directory));
            }
        }

        foreach (BackupFolder place in BackupRetention.Expired(whole, now, retention, keptMin: 1))
        {
            if (Delete(place, current))
            {
                FilesLog.BackupDeleted(logger, place.Directory);
            }
        }
    }

    /// <summary>Deletes the checkpoints that killed processes left unfinished. The caller has locked the member's folder.</summary>
    public void DeleteTemporary()
    {
        foreach (BackupFolder place in BackupHistory.Of(directory).SelectMany(static history => BackupFolder.Of(history.Directory)))
        {
            Attempt(place.Directory, () => CheckpointFile.DeleteTemporary(disk, place.Directory));
        }
    }

    /// <summary>Deletes a backup, <c>backup.json</c> first, so that a half-deleted folder never looks complete.</summary>
    public void DeleteFolder(BackupFolder place)
    {
        if (Directory.Exists(place.Directory))
        {
            if (place.IsFinished)
            {
                disk.Delete(place.InfoPath);
                disk.SyncDirectory(place.Directory);
            }

            FolderTree.Delete(place.Directory);
        }
    }

    private BackupInfo? ReadInfo(BackupFolder place)
    {
        BackupInfo? info = null;
        Attempt(place.Directory, () => info = place.ReadInfo());
        return info;
    }

    private bool Delete(BackupFolder place, string current) =>
        place.Directory != current && Attempt(place.Directory, () => DeleteFolder(place));

    /// <summary>Runs the work and logs a failure once per folder, because a damaged old backup must not stop new ones.</summary>
    private bool Attempt(string directory, Action work)
    {
        try
        {
            work();
            return true;
        }
        catch (Exception e) when (e is IOException or InvalidDataException or UnauthorizedAccessException)
        {
            if (_unreadable.Add(directory))
            {
                FilesLog.BackupUnreadable(logger, directory, e.Message);
            }

            return false;
        }
    }
}
