using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Backups;

/// <summary>Finds the files of a volume that the chosen backup of a folder lacks in the backups before it.</summary>
/// <param name="source">The folder of backups. For a file that the user has named, no other is searched.</param>
internal sealed class EarlierCopies(string source, string chosen, string phrase, ClusterLayout layout, TimeProvider time)
{
    private List<BackupContents> Backups => field ??=
        [.. BackupContents.Of(ClusterBackup.List(source), [phrase, .. BackupPhrase.Former(layout)], time)
            .SkipWhile(backup => backup.File != chosen)];

    /// <returns>Null if the chosen backup has the volume, or no earlier one has files of it.</returns>
    public BackupContents? Find(string volume) =>
        Backups.Find(backup => backup.Covers(volume)) is { } found && found.File != chosen && found.HasFilesOf(volume) ? found : null;
}
