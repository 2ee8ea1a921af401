using Kapell.Cluster.Backups;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary>Brings back single local-path volumes from a backup. Each appears whole or not at all, and no file is overwritten.</summary>
/// <param name="folder">This server's folder of volumes.</param>
/// <param name="saved">See <see cref="BackupFacts.Volumes"/>.</param>
internal sealed class BackupVolumes(string folder, string backup, string phrase, IReadOnlySet<string> saved) : IDisposable
{
    // The staging folder is on the volumes' file system, so that a rename completes a volume. No volume's name begins with a dot.
    private readonly string _staging = Path.Combine(folder, ".restoring");
    private bool _isStaged;

    public string PathOf(string volume) => Path.Combine(folder, volume);

    public bool IsOnDisk(string volume) => Directory.Exists(PathOf(volume)) && Directory.EnumerateFileSystemEntries(PathOf(volume)).Any();

    public bool IsSaved(string volume) => saved.Contains(volume);

    /// <param name="upcoming">All volumes that may be restored. The first call extracts them, so that the backup is read once.</param>
    public async Task RestoreAsync(string volume, IEnumerable<string> upcoming)
    {
        if (!_isStaged)
        {
            Dispose(); // An interrupted restore may have left files.
            HashSet<string> wanted = [.. upcoming.Where(v => !IsOnDisk(v))];
            await ClusterBackup.ExtractAsync(backup, phrase, null, _staging, wanted.Contains);
            _isStaged = true;
        }

        if (Directory.Exists(PathOf(volume)))
        {
            Directory.Delete(PathOf(volume)); // fails unless it is empty
        }

        DurableFile.Rename(Path.Combine(_staging, volume), PathOf(volume));
    }

    public void Dispose() => FolderTree.Delete(_staging);
}
