using System.Runtime.Versioning;
using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Cluster.Servers;

/// <summary>
/// A file outside the data folder that names the mount points of its disks. Without it, a machine whose disk is late at a boot would
/// create a new, empty cluster, or run on an old copy below the mount point.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class DiskMark(ClusterLayout layout)
{
    private const string Folder = "/etc/kapell/disks";

    private readonly string _file = Path.Combine(Folder, layout.Id);

    /// <summary>The store and the volumes may each have a disk of their own.</summary>
    private string[] Folders => [layout.DataDir, layout.Etcd, layout.Volumes];

    /// <returns>Null if all disks of the last start are mounted, or a link has been changed to lead elsewhere.</returns>
    public UpException? FindMissing()
    {
        foreach (string point in Read().Where(static point => !MountTable.IsMountPoint(point)))
        {
            if (Array.Find(Folders, f => (MountTable.RealPath(f) + "/").StartsWith(point + "/", StringComparison.Ordinal)) is { } folder)
            {
                string steps = $"rm {_file}, and run the same command again";
                return new UpException($"{point}, which had the data of {layout.DataDir}, is not mounted", HasEntries(folder)
                    ? $"mount that disk. If it is lost, first move away what {folder} has now, which is an old copy. "
                        + $"Then, or if you have copied the disk's data there yourself, {steps}"
                    : $"mount that disk. If it is lost, {steps}");
            }
        }

        return null;
    }

    /// <returns>A warning if the file cannot be written, as on a read-only <c>/etc</c>; the machine works without it.</returns>
    public string? TryUpdate()
    {
        string[] wanted = [.. Folders.Select(MountTable.PointOf).Distinct()
            .Where(static point => point != "/" && new DriveInfo(point).DriveType != DriveType.Ram)];
        try
        {
            if (wanted.Length == 0 && File.Exists(_file))
            {
                File.Delete(_file);
            }
            else if (!wanted.SequenceEqual(Read()))
            {
                Directory.CreateDirectory(Folder);
                PrivateFile.WritePublic(_file, Encoding.UTF8.GetBytes(string.Join('\n', wanted)));
            }

            return null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return $"{_file} cannot be written, so a start cannot tell whether the disks of {layout.DataDir} are mounted: {e.Message}";
        }
    }

    private static bool HasEntries(string folder)
    {
        try
        {
            return Directory.Exists(folder) && Directory.EnumerateFileSystemEntries(folder).Any();
        }
        catch (UnauthorizedAccessException)
        {
            return true; // as for kapell status of an ordinary user
        }
    }

    private string[] Read() => [.. OptionalFile.ReadLines(_file).Where(Path.IsPathRooted)];
}
