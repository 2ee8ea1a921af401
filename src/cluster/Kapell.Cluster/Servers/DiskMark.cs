using System.Runtime.Versioning;
using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Cluster.Servers;

/// <summary>
/// A file outside the data folder that names the mount point of that folder's disk. Without it, a server whose disk is late at a boot would
/// create a new, empty cluster, or run on an old copy below the mount point.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class DiskMark(ClusterLayout layout)
{
    private const string Folder = "/etc/kapell/disks";

    private readonly string _file = Path.Combine(Folder, layout.Id);

    /// <exception cref="UpException">The disk that had the store is not mounted.</exception>
    public void Check()
    {
        if (Read() is { Length: > 0 } point && !MountTable.IsMountPoint(point))
        {
            throw new UpException($"{point}, which had the data of {layout.DataDir}, is not mounted",
                $"mount that disk. If it is lost, or if you have moved the data, rm {_file}, and run the same command again");
        }
    }

    /// <returns>A warning if the file cannot be written, as on a read-only <c>/etc</c>; the server works without it.</returns>
    public string? TryUpdate()
    {
        string point = MountTable.PointOf(layout.DataDir);
        string wanted = point == "/" || new DriveInfo(point).DriveType == DriveType.Ram ? "" : point;
        try
        {
            if (wanted.Length == 0 && Read().Length > 0)
            {
                File.Delete(_file);
            }
            else if (wanted != Read())
            {
                Directory.CreateDirectory(Folder);
                PrivateFile.WritePublic(_file, Encoding.UTF8.GetBytes(wanted));
            }

            return null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return $"{_file} cannot be written, so a start without {point} mounted would create a new cluster: {e.Message}";
        }
    }

    private string Read() => File.Exists(_file) ? File.ReadAllText(_file) : "";
}
