using Kapell.Storage;

namespace Kapell.Kubelet.LocalPath;

/// <summary>The folder of a local-path volume, as a restore sees it.</summary>
internal static class VolumeFolder
{
    /// <summary>The mode of a new volume: 0777 as in k3s, because pods may run as any user.</summary>
    public const UnixFileMode Everybody = (UnixFileMode)0x1FF;

    private const string LostAndFound = "lost+found";

    /// <summary>False also for a new file system, which has only an empty <c>lost+found</c>.</summary>
    public static bool HasFiles(string folder) => Directory.Exists(folder) && new DirectoryInfo(folder).EnumerateFileSystemInfos().Any(
        static entry => entry is not DirectoryInfo { Name: LostAndFound, LinkTarget: null } lost || lost.EnumerateFileSystemInfos().Any());

    /// <summary>Removes a folder without files, so that the restored one can take its name.</summary>
    /// <exception cref="IOException">The folder has files, or is a mount point.</exception>
    public static void Vacate(string folder)
    {
        if (OperatingSystem.IsLinux() && Directory.Exists(folder) && MountTable.IsMountPoint(folder))
        {
            throw new IOException($"{folder} is a mount point; unmount it for the restore");
        }

        foreach (string empty in new[] { Path.Combine(folder, LostAndFound), folder }.Where(Directory.Exists))
        {
            Directory.Delete(empty);
        }
    }
}
