using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Cluster.Backups;

/// <summary>Finds the backups of a server that no later one replaces, and that therefore must not expire.</summary>
internal sealed class LastCopies(ClusterLayout layout, TimeProvider time)
{
    // A backup that the user has named is the user's to delete, and one from the future may be old. They stand in for none of these.
    private readonly List<BackupContents> _backups = BackupContents.Of(
        ClusterBackup.Periodic(layout.Backups, time.GetUtcNow()), [BackupPhrase.Ensure(layout), .. BackupPhrase.Former(layout)], time);

    private (string Backup, string Volume)[]? _seen;

    /// <summary>Has a line for each volume: the time when it last existed, written as a backup's name, a space, and its own name.</summary>
    private string SeenFile => layout.ConfFile("backup-volumes");

    /// <summary>Notes which volumes exist. A deleted one counts for the usual retention, in which a mistake can be undone.</summary>
    /// <param name="existing">The cluster's volumes; null if they are unknown.</param>
    /// <param name="expired">The names of the backups that are past the retention.</param>
    public void Note(IEnumerable<string>? existing, IReadOnlyList<string> expired)
    {
        // A volume stays noted if its only backup becomes unreadable.
        string[] saved = [.. _backups.SelectMany(static backup => backup.Volumes.Keys).Union(ReadSeen().Select(static l => l.Volume))];
        string newest = ClusterBackup.NameAt(time.GetUtcNow());
        string? lastExpired = expired.Max(StringComparer.Ordinal);
        _seen = [.. saved.Intersect(existing ?? saved).Select(volume => (Backup: newest, Volume: volume))
            .UnionBy(ReadSeen().Where(line => string.CompareOrdinal(line.Backup, lastExpired) > 0), static line => line.Volume)];
    }

    /// <summary>Saves what <see cref="Note"/> has found. Call it after the deletions, which make room for that.</summary>
    public void Save()
    {
        if (_seen is not null && !_seen.SequenceEqual(ReadSeen()))
        {
            DurableFile.WriteText(SeenFile, string.Join('\n', _seen.Select(static line => $"{line.Backup} {line.Volume}")));
        }
    }

    /// <returns>The paths of the backups to keep.</returns>
    public HashSet<string> Find()
    {
        List<BackupContents?> kept = [];
        foreach (string volume in Wanted())
        {
            kept.Add(_backups.Find(backup => backup.HasFilesOf(volume)));
            kept.Add(_backups.Find(backup => backup.HasAllFilesOf(volume)));

            // The two differ after a wrong clock.
            kept.Add(_backups.Where(backup => backup.HasAllFilesOf(volume)).MaxBy(static backup => backup.Revision));
        }

        foreach (string damaged in _backups.FirstOrDefault()?.LostKeys ?? [])
        {
            kept.Add(_backups.Find(backup => !backup.LostKeys.Contains(damaged)));
        }

        // The owner knows only a former recovery phrase until the current one is shown: keep the newest backup of each phrase.
        if (!File.Exists(layout.PhraseShownFile))
        {
            kept.AddRange(_backups.DistinctBy(static backup => backup.Phrase));
        }

        return [.. kept.OfType<BackupContents>().Select(static backup => backup.File)];
    }

    /// <summary>Finds the backups that cannot be read here, and may have a volume's last copy. A bucket may have them intact.</summary>
    public IEnumerable<string> FindUnreadable() =>
        from file in ClusterBackup.Periodic(layout.Backups, time.GetUtcNow())
        where !_backups.Exists(backup => backup.File == file.FullName)
        let later = _backups.FindAll(backup => string.CompareOrdinal(backup.File, file.FullName) > 0)
        where Wanted().Any(volume => !later.Exists(backup => backup.HasAllFilesOf(volume)))
        select file.FullName;

    private IEnumerable<string> Wanted() =>
        (_seen ?? ReadSeen()).Select(static line => line.Volume).Union(_backups.FirstOrDefault()?.Lacking ?? []);

    private IEnumerable<(string Backup, string Volume)> ReadSeen() =>
        (File.Exists(SeenFile) ? File.ReadAllLines(SeenFile) : []).Select(static line => line.Split(' ', 2)).Select(w => (w[0], w[^1]));
}
