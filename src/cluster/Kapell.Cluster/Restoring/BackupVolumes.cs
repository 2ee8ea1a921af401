using Kapell.Base;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Usage;
using Kapell.Lifecycle;
using Kapell.Storage;

namespace Kapell.Cluster.Restoring;

/// <summary>Brings back single local-path volumes from a backup. Each appears whole or not at all, and no file is overwritten.</summary>
/// <param name="folder">This server's folder of volumes.</param>
/// <param name="isSaved">See <see cref="VolumeRestore.MayHold"/>.</param>
internal sealed class BackupVolumes(
    string folder, string backup, string phrase, Func<string, bool> isSaved, VolumeProgress progress, TextWriter output) : IDisposable
{
    // The staging folder is on the volumes' file system, so that a rename completes a volume. No volume's name begins with a dot.
    private readonly string _staging = Path.Combine(folder, VolumeRestore.Staging);

    public EarlierCopies? Earlier { get; init; }

    /// <inheritdoc cref="VolumeRestore.At"/>
    public DateTimeOffset? At { get; init; }

    /// <summary>True if the workers have their volumes in this server's folder, as those of a named cluster do.</summary>
    public bool IsShared { get; init; }

    /// <inheritdoc cref="VolumeRestore.Empty"/>
    public IReadOnlySet<string> Empty { get; init; } = new HashSet<string>();

    /// <summary>Returns a fault while the disk of this server's volumes is not mounted.</summary>
    public Func<UpException?> FindUnmounted { get; init; } = static () => null;

    public string PathOf(string volume) => Path.Combine(folder, volume);

    public bool IsOnDisk(string volume) => VolumeFolder.HasFiles(PathOf(volume));

    public VolumeContent Look(string volume)
    {
        if (!Directory.Exists(PathOf(volume)))
        {
            return VolumeContent.Missing;
        }

        return IsOnDisk(volume) ? VolumeContent.Files : VolumeContent.Empty;
    }

    public bool IsSaved(string volume) => isSaved(volume) || Earlier?.Find(volume) is not null;

    public bool IsKept(string volume, WantedDeletion wanted) => new DeletedVolumes(folder).Find(volume, wanted) is not null;

    public IEnumerable<KeptFolder> ListKept()
    {
        Dispose(); // The last volume may have left files, which would count as used room.
        return Platform.IsLinux ? DeletedVolumeSweeper.Survey(new DeletedVolumes(folder), FileSystemUsage.Of) : [];
    }

    /// <inheritdoc cref="WriteLimit.OfDisk"/>
    public WriteLimit LimitOn(string server, string role)
    {
        Dispose(); // The last volume may have left files.
        DriveInfo disk = new(Directory.CreateDirectory(folder).FullName);
        return WriteLimit.OfDisk(server, disk.AvailableFreeSpace, disk.TotalSize, role);
    }

    /// <inheritdoc cref="DeletedVolumes.TryTakeBack"/>
    public bool TryTakeBack(string volume, WantedDeletion wanted) => new DeletedVolumes(folder).TryTakeBack(volume, wanted);

    /// <summary>True if the volume was deleted after <see cref="At"/>. An earlier deletion was undone, and has older files.</summary>
    public bool IsKeptSinceAt(string volume, WantedDeletion wanted) => Platform.IsLinux && At is { } at
        && new DeletedVolumes(folder).Find(volume, wanted) is { } kept && VolumeFolder.ChangedAt(kept.Path) >= at.ToUnixTimeSeconds();

    /// <summary>Sets a volume's files aside, and takes its kept folder back.</summary>
    /// <returns>The new path of those files.</returns>
    public string ReplaceByKept(string volume, WantedDeletion wanted)
    {
        string aside = VolumeFolder.SetAside(folder, volume);
        return TryTakeBack(volume, wanted) ? aside : throw new UpException(
            $"its deleted folder has just been erased; the files that were in its place are in {aside}", "run the same command again");
    }

    /// <summary>Restores a volume on another node.</summary>
    public async Task SendAsync(LocalClaim claim, NodeVolumes nodes, WriteLimit[] limits, CancellationToken stopping)
    {
        Stage(claim.Volume, limits, stopping);
        if (!Platform.IsLinux)
        {
            throw new PlatformNotSupportedException("local volumes need Linux");
        }

        if (await nodes.FillAsync(claim, _staging, stopping) is { } difference)
        {
            output.WriteLine(VisibleText.Line($"warning: the volume {claim.Volume} may differ from its original: {difference}"));
        }
    }

    public async Task RestoreAsync(string volume, WriteLimit[] limits, CancellationToken stopping)
    {
        DemandDisk();
        await Task.Run(() => Stage(volume, limits, stopping), stopping);
        VolumeFolder.Vacate(PathOf(volume));
        DurableFile.Rename(Path.Combine(_staging, volume), PathOf(volume));
    }

    /// <summary>Gives a volume without files an empty folder.</summary>
    /// <param name="nodes">Null for a volume of this server.</param>
    public async Task MakeEmptyAsync(LocalClaim claim, NodeVolumes? nodes, CancellationToken stopping)
    {
        if (!Platform.IsLinux)
        {
            throw new PlatformNotSupportedException("local volumes need Linux");
        }

        Dispose(); // The last volume may have left files.
        string empty = Directory.CreateDirectory(Path.Combine(_staging, claim.Volume)).FullName;
        File.SetUnixFileMode(empty, VolumeFolder.Everybody);
        if (nodes is not null)
        {
            await nodes.FillAsync(claim, _staging, stopping);
            return;
        }

        DemandDisk();
        VolumeFolder.Vacate(PathOf(claim.Volume));
        DurableFile.Rename(empty, PathOf(claim.Volume));
    }

    public void Dispose() => FolderTree.Delete(_staging);

    private void DemandDisk()
    {
        if (FindUnmounted() is { } fault)
        {
            throw fault;
        }
    }

    /// <summary>Extracts one volume at a time, because those of all nodes may not fit on this disk.</summary>
    private void Stage(string volume, WriteLimit[] limits, CancellationToken stopping)
    {
        Dispose(); // The last volume, or an interrupted restore, may have left files.
        VolumeRestore restore = new(_staging, progress, stopping)
        {
            IsWanted = name => name == volume,
            At = At,
            NamesLater = true,
            Limits = limits,
        };
        if (Earlier?.Find(volume) is { } earlier)
        {
            restore.ReadEarlier(volume, earlier);
        }
        else
        {
            ClusterBackup.Extract(backup, phrase, null, restore);
        }

        restore.Warnings.ForEach(output.WriteLine);
        if (!Path.Exists(Path.Combine(_staging, volume)))
        {
            throw new UpException(restore.Faults.FirstOrDefault($"the backup has no volume {volume}"),
                restore.HasLocalFault ? $"make room in {folder} on this server, or mend that disk" : "choose another backup");
        }

        if (!restore.Has(volume))
        {
            output.WriteLine(VisibleText.Line($"warning: this copy of the volume {volume} is EMPTY; an earlier --at may have files"));
        }
    }
}
