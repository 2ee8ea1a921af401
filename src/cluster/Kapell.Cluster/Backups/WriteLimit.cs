using Kapell.Cluster.DataFolder;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Trees;

namespace Kapell.Cluster.Backups;

/// <summary>Stops the restore of a volume before its files harm the node whose disk they fill.</summary>
/// <param name="Room">The bytes that may be written.</param>
internal sealed record WriteLimit(long Room, string Why, string NextStep)
{
    private const int BlockBytes = 4096;

    /// <summary>The files and folders that may be created.</summary>
    private long Inodes { get; init; } = long.MaxValue;

    /// <summary>The limit at which a node would erase the folder of a deleted claim.</summary>
    /// <param name="owner">The words for that claim.</param>
    public static WriteLimit OfKept(string node, KeptFolder kept, string owner) => new(kept.Room,
        $"its files would fill the disk of {node}, which would then erase those that it has kept of {owner}",
        $"restore that first, or make room on {node}. If those files are not needed, delete "
            + $"volumes/{DeletedVolumes.FolderName}/{kept.Deleted.Name} there")
    { Inodes = kept.SpareInodes };

    /// <param name="role">Why that node's disk matters, as a clause; empty for the node that gets the files.</param>
    public static WriteLimit OfDisk(string node, long free, long total, string role = "")
    {
        long room = CopyRoom.ForRestore(free, total);
        return new(room, $"its files need more than the {room >> 20} MiB that the disk of {node} can spare{role}",
            $"make room on {node}, and run the same command again");
    }

    /// <exception cref="UpException">The entries so far need more than the limit.</exception>
    public IEnumerable<TreeEntry> Guard(IEnumerable<TreeEntry> entries)
    {
        (long room, long inodes) = (Room, Inodes);
        T Charge<T>(T part, long bytes)
        {
            room -= bytes;
            inodes -= part is FolderStart or FileEntry ? 1 : 0;
            if (room < 0 || inodes < 0)
            {
                throw new UpException(Why, NextStep);
            }

            return part;
        }

        return entries.Select(entry =>
            Charge(entry, BlockBytes).WithContent(content => content.Select(extent => Charge(extent, extent.Data.Length))));
    }
}
