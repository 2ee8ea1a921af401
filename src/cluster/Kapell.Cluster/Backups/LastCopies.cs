using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Backups;

/// <summary>Finds the backups of a server that no later one replaces, and that therefore must not expire.</summary>
internal sealed class LastCopies(ClusterLayout layout, TimeProvider time)
{
    // A backup that the user has named is the user's to delete, so it stands in for none of these.
    private readonly List<BackupContents> _backups = BackupContents
        .In(layout.Backups, [BackupPhrase.Ensure(layout), .. BackupPhrase.Former(layout)], time)
        .FindAll(static backup => ClusterBackup.TimeOf(backup.File) is not null);

    /// <summary>True if no backup here has a volume that the newest lacks. After a restore, only the bucket may still have it.</summary>
    public bool LacksAVolume => _backups is [var newest, ..] && newest.Lacking.Any(volume => !_backups.Exists(b => b.Covers(volume)));

    /// <param name="existing">The cluster's volumes; null if they are unknown.</param>
    /// <param name="expired">The names of the backups that would be deleted.</param>
    /// <returns>The paths of the backups to keep.</returns>
    public HashSet<string> Find(IEnumerable<string>? existing, IReadOnlyList<string> expired)
    {
        // A volume that is deleted while it cannot be saved counts for the usual retention: the way to restore it begins with its deletion.
        IEnumerable<string> wanted = _backups.Where(backup => !expired.Contains(Path.GetFileName(backup.File)))
            .SelectMany(static backup => backup.Lacking).Union(existing ?? _backups.SelectMany(static backup => backup.Volumes.Keys));
        List<BackupContents?> kept = [];
        foreach (string volume in wanted)
        {
            kept.Add(_backups.Find(backup => backup.HasFilesOf(volume)));
            kept.Add(_backups.Find(backup => backup.HasAllFilesOf(volume)));
        }

        // Until somebody has seen the present phrase, only a former one is written down.
        if (!File.Exists(layout.PhraseShownFile))
        {
            kept.AddRange(_backups.DistinctBy(static backup => backup.Phrase));
        }

        return [.. kept.OfType<BackupContents>().Select(static backup => backup.File)];
    }
}
