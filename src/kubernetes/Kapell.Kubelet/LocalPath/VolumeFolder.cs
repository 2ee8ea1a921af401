using System.Runtime.Versioning;
using Kapell.Kubelet.Files;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Kubelet.LocalPath;

/// <summary>The folder of a local-path volume, as a restore sees it.</summary>
internal static class VolumeFolder
{
    /// <summary>The mode of a new volume: 0777 as in k3s, because pods may run as any user.</summary>
    public const UnixFileMode Everybody = (UnixFileMode)0x1FF;

    /// <summary>The prefix of a folder beside the volumes that has a volume's former files, and that only a person deletes.</summary>
    public const string SetAsidePrefix = ".replaced-";

    /// <summary>The empty file beside the volumes by which a node checks a disk that has only those.</summary>
    public const string DiskCheck = ".disk-check";

    private const string LostAndFound = "lost+found";
    private static readonly TimeSpan SkewMax = TimeSpan.FromMinutes(1);

    /// <summary>False also for a new file system, which has only an empty <c>lost+found</c>.</summary>
    public static bool HasFiles(string folder) => Directory.Exists(folder) && new DirectoryInfo(folder).EnumerateFileSystemInfos().Any(
        static entry => entry is not DirectoryInfo { Name: LostAndFound, LinkTarget: null } lost || lost.EnumerateFileSystemInfos().Any());

    /// <summary>
    /// True unless a move has provably copied all files of a volume's folder from this node. The node may have been lost, or the cluster
    /// restored to before a later move that brought the volume here.
    /// </summary>
    [SupportedOSPlatform("linux")]
    public static bool MayBeOnlyPlace(string volumes, KubeObject volume, string node)
    {
        string folder = Path.Combine(volumes, volume.Name);
        if (!HasFiles(folder))
        {
            return false;
        }

        // A folder that a move has built is newer than any earlier move.
        return VolumeHold.LastMoveOf(volume) is not var (source, moved) || source != node
            || ChangedAt(folder) > (moved + SkewMax).ToUnixTimeSeconds();
    }

    /// <summary>The change time of a folder in Unix seconds, which a rename sets too.</summary>
    [SupportedOSPlatform("linux")]
    public static long ChangedAt(string folder)
    {
        using OpenFolder open = OpenFolder.Open(folder);
        return FileCalls.StatusOf(open.Handle).Changed / FileTime.NanosecondsPerSecond;
    }

    /// <returns>The folder's new path, which begins with <see cref="SetAsidePrefix"/>.</returns>
    public static string SetAside(string volumes, string volume)
    {
        string kept = Path.Combine(volumes, $"{SetAsidePrefix}{Guid.NewGuid().ToString()[..8]}-{volume}");
        DurableFile.Rename(Path.Combine(volumes, volume), kept);
        return kept;
    }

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
