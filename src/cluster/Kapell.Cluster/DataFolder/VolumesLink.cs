using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Storage;

namespace Kapell.Cluster.DataFolder;

/// <summary>
/// Puts the local volumes into another folder, by a link in the data folder. The paths in PersistentVolumes and backups stay the same. The
/// cluster takes a subfolder of its own, so that it never archives or deletes what another program keeps there.
/// </summary>
/// <param name="layout">The data folder.</param>
/// <param name="folder">The value of <c>--local-volumes-dir</c>. Empty leaves everything as it is.</param>
internal sealed partial class VolumesLink(ClusterLayout layout, string folder = "")
{
    /// <summary>The folder that the link leads to; null if the volumes are in the data folder.</summary>
    public string? Current => new DirectoryInfo(layout.Volumes).LinkTarget is { } linked
        ? Path.TrimEndingDirectorySeparator(Path.GetFullPath(linked, layout.DataDir)) : null;

    /// <summary>The linked folder if this cluster has created it, and no other has taken it over; otherwise null.</summary>
    public string? Own => Current is { } linked && Path.GetFileName(linked) == Subfolder && File.Exists(MarkOf(linked))
        && new DirectoryInfo(linked).LinkTarget is null ? linked : null;

    private string Subfolder => "kapell-" + layout.Id;

    private string Target => Path.GetFullPath(Path.Combine(folder, Subfolder));

    /// <summary>True if the link comes from the setting, which may have been dropped since, and not from an administrator.</summary>
    private bool IsOfSetting => Current is { } linked && SubfolderPattern().IsMatch(Path.GetFileName(linked));

    // The subfolder keeps its name when the data folder moves.
    private bool IsDone => folder.Length == 0 || Path.GetDirectoryName(Current) == Path.GetDirectoryName(Target);

    /// <exception cref="FlagException">The cluster has volumes in another place, or their disk is not mounted.</exception>
    public void Check()
    {
        if ((folder.Length > 0 || IsOfSetting) && Current is { } linked && !Directory.Exists(linked))
        {
            throw new FlagException($"--local-volumes-dir: {layout.Volumes} leads to {linked}, which is missing; mount its disk. "
                + "If that disk is lost, create the folder, start again, and run kapell volumes restore for each claim");
        }

        if (IsDone)
        {
            return;
        }

        if (Current is not null || (Directory.Exists(layout.Volumes) && Directory.EnumerateFileSystemEntries(layout.Volumes).Any()))
        {
            string taken = Path.Exists(Target) ? " (first move away the one that is there)" : "";
            string unlink = Current is null ? "" : $", and remove the link {layout.Volumes}";
            throw new FlagException($"--local-volumes-dir: the volumes are in {Current ?? layout.Volumes}; after kapell down, move that "
                + $"folder to {Target}{taken}{unlink}");
        }
    }

    /// <summary>Finds out, without hanging, whether the volumes are on a share or disk that hangs.</summary>
    public async Task<UpException?> FindHangAsync(TimeSpan limit, TimeProvider time)
    {
        try
        {
            // No cache answers for a name that was never asked for.
            await Task.Run(() => Path.Exists(Path.Combine(layout.Volumes, $"{Guid.NewGuid():n}"))).WaitAsync(limit, time);
            return null;
        }
        catch (TimeoutException)
        {
            return new UpException($"{layout.Volumes} does not answer", "bring its share or disk back");
        }
    }

    /// <summary>Refuses a restore that would write to a missing disk, or into the volumes of another data folder.</summary>
    public void CheckRestore()
    {
        Check();
        if (IsOfSetting && Path.GetFileName(Current) != Subfolder)
        {
            throw new UpException($"{layout.Volumes} leads to {Current}, which was made for another data folder, so nothing was restored",
                "remove that link, or choose an empty folder with --data-dir");
        }
    }

    /// <summary>Deletes the linked folder if it is <see cref="Own"/>.</summary>
    public void DeleteOwn()
    {
        if (Own is { } own)
        {
            FolderTree.Delete(own);
            File.Delete(MarkOf(own));
        }
    }

    public void Ensure()
    {
        Check();
        if (IsDone)
        {
            return;
        }

        if (Directory.Exists(Target))
        {
            // The folder may hold the volumes of an earlier cluster at this path, or of another machine on a shared disk.
            File.Delete(MarkOf(Target));
            DurableFile.SyncName(MarkOf(Target));
        }
        else
        {
            Directory.CreateDirectory(Target);
            DurableFile.WriteText(MarkOf(Target), layout.DataDir + "\n");
        }

        PrivateFile.SetMode(Target, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        if (Directory.Exists(layout.Volumes))
        {
            Directory.Delete(layout.Volumes); // fails unless it is empty
        }

        Directory.CreateSymbolicLink(layout.Volumes, Target);
    }

    // The mark is beside the folder, because each entry in the folder counts as a volume.
    private static string MarkOf(string subfolder) => subfolder + ".owner";

    [GeneratedRegex(@"^kapell-[0-9a-f]{8}\z")]
    private static partial Regex SubfolderPattern();
}
