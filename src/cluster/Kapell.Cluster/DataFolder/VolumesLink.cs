using Kapell.Base;

namespace Kapell.Cluster.DataFolder;

/// <summary>
/// Puts the local volumes into another folder, by a link in the data folder. The paths in PersistentVolumes and backups stay the same. The
/// cluster takes a subfolder of its own, so that it never archives or deletes what another program keeps there.
/// </summary>
/// <param name="layout">The data folder.</param>
/// <param name="folder">The value of <c>--local-volumes-dir</c>. Empty leaves everything as it is.</param>
internal sealed class VolumesLink(ClusterLayout layout, string folder)
{
    private string Target => Path.Combine(folder, "kapell-" + layout.Id);

    private string? Current => new DirectoryInfo(layout.Volumes).LinkTarget;

    // The subfolder keeps its name when the data folder moves.
    private bool IsDone => folder.Length == 0 || Path.GetDirectoryName(Current) == Path.GetDirectoryName(Target);

    /// <exception cref="FlagException">The cluster has volumes in another place, or their disk is not mounted.</exception>
    public void Check()
    {
        if (folder.Length > 0 && Current is { } linked && !Directory.Exists(Path.GetFullPath(linked, layout.DataDir)))
        {
            throw new FlagException($"--local-volumes-dir: {layout.Volumes} leads to {linked}, which is missing; mount its disk");
        }

        if (IsDone)
        {
            return;
        }

        if (Current is not null || (Directory.Exists(layout.Volumes) && Directory.EnumerateFileSystemEntries(layout.Volumes).Any()))
        {
            string unlink = Current is null ? "" : $", and remove the link {layout.Volumes}";
            throw new FlagException($"--local-volumes-dir: the volumes are in {Current ?? layout.Volumes}; after kapell down, move that "
                + $"folder to {Target}{unlink}");
        }
    }

    public void Ensure()
    {
        Check();
        if (IsDone)
        {
            return;
        }

        Directory.CreateDirectory(Target);
        PrivateFile.SetMode(Target, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        if (Directory.Exists(layout.Volumes))
        {
            Directory.Delete(layout.Volumes); // fails unless it is empty
        }

        Directory.CreateSymbolicLink(layout.Volumes, Target);
    }
}
