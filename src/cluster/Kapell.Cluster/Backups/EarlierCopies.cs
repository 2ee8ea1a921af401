using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restic;

namespace Kapell.Cluster.Backups;

/// <summary>Finds the newest files of a volume in a folder of backups, which need not be those of the backup with the objects.</summary>
/// <param name="source">The folder of backups. For a file that the user has named, no other is searched.</param>
/// <param name="at">The moment that is restored.</param>
internal sealed class EarlierCopies(
    string source, string chosen, DateTimeOffset? at, string phrase, ClusterLayout layout, TimeProvider time)
{
    /// <summary>
    /// The backup whose volumes count. While a backup is being saved, the log of its predecessor goes on. So for a while that one has the
    /// newest objects, but not the newest files.
    /// </summary>
    public string Newest => Backups.FirstOrDefault()?.File ?? chosen;

    private List<BackupContents> Backups => field ??= UpToNewest(
        BackupContents.Of(ClusterBackup.List(source), [phrase, .. BackupPhrase.Former(layout)], time));

    /// <param name="beside">The backup that the caller reads itself; null for the chosen one.</param>
    /// <returns>Null if that backup has the newest copy, or none has files of the volume.</returns>
    public BackupContents? Find(string volume, string? beside = null)
    {
        // A volume that was empty in its last backup may have got files and copies since.
        BackupContents? last = Backups.Find(backup => backup.Volumes.GetValueOrDefault(volume) is { Offset: not 0 });
        if (last is not null && last.File != (beside ?? chosen) && !last.HasFilesOf(volume) && HasLaterFiles(last, volume))
        {
            return last;
        }

        BackupContents? found = Backups.Find(backup => backup.Covers(volume));
        return found is not null && found.File != (beside ?? chosen) && found.HasFilesOf(volume) ? found : null;
    }

    private bool HasLaterFiles(BackupContents backup, string volume)
    {
        if (at is not { } until)
        {
            return false;
        }

        try
        {
            using FileStream file = File.OpenRead(backup.File);
            using VolumeSections sections = ClusterBackup.SectionsOf(file, backup.Phrase, backup.Time);
            return sections.FindLater(backup.Volumes[volume], until).Whole?.Tags.Contains(SnapshotTags.Empty) == false;
        }
        catch (Exception e) when (e is FileNotFoundException || Repository.IsDamage(e))
        {
            return false; // That backup has just expired, or cannot give the volume.
        }
    }

    private List<BackupContents> UpToNewest(List<BackupContents> all)
    {
        if (all.Find(backup => backup.File == chosen) is not { } own)
        {
            return [];
        }

        bool IsSuccessor(BackupContents backup) => backup.HasVolumes && backup.Time <= at && backup.Phrase == own.Phrase
            && backup.Store == own.Store && backup.Revision > own.Revision;
        return [.. all.TakeWhile(backup => backup != own).Where(IsSuccessor), .. all.SkipWhile(backup => backup != own)];
    }
}
