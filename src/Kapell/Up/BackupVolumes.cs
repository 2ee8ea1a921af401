using Kapell.Base;
using Kapell.Cluster.Backups;
using Kapell.Lifecycle;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary>Brings back single local-path volumes from a backup. Each appears whole or not at all, and no file is overwritten.</summary>
/// <param name="folder">This server's folder of volumes.</param>
/// <param name="saved">See <see cref="BackupFacts.Volumes"/>.</param>
internal sealed class BackupVolumes(string folder, string backup, string phrase, IReadOnlySet<string> saved) : IDisposable
{
    // The staging folder is on the volumes' file system, so that a rename completes a volume. No volume's name begins with a dot.
    private readonly string _staging = Path.Combine(folder, ".restoring");

    public string PathOf(string volume) => Path.Combine(folder, volume);

    public bool IsOnDisk(string volume) => Directory.Exists(PathOf(volume)) && Directory.EnumerateFileSystemEntries(PathOf(volume)).Any();

    public VolumeContent Look(string volume)
    {
        if (!Directory.Exists(PathOf(volume)))
        {
            return VolumeContent.Missing;
        }

        return IsOnDisk(volume) ? VolumeContent.Files : VolumeContent.Empty;
    }

    public bool IsSaved(string volume) => saved.Contains(volume);

    /// <summary>Restores a volume on another node.</summary>
    public async Task SendAsync(LocalClaim claim, NodeVolumes nodes, CancellationToken stopping)
    {
        await StageAsync(claim.Volume);
        if (!Platform.IsLinux)
        {
            throw new PlatformNotSupportedException("local volumes need Linux");
        }

        await nodes.FillAsync(claim, _staging, stopping);
    }

    public async Task RestoreAsync(string volume)
    {
        await StageAsync(volume);

        if (Directory.Exists(PathOf(volume)))
        {
            Directory.Delete(PathOf(volume)); // fails unless it is empty
        }

        DurableFile.Rename(Path.Combine(_staging, volume), PathOf(volume));
    }

    public void Dispose() => FolderTree.Delete(_staging);

    /// <summary>Extracts one volume at a time, because those of all nodes may not fit on this disk.</summary>
    private async Task StageAsync(string volume)
    {
        Dispose(); // The last volume, or an interrupted restore, may have left files.
        await ClusterBackup.ExtractAsync(backup, phrase, null, _staging, name => name == volume);
    }
}
