using Kapell.Cluster.DataFolder;
using Kapell.Kubelet.Trees;

namespace Kapell.Cluster.Backups;

/// <summary>The free space that copies of volumes leave on a disk, which the store and a node's pods may share.</summary>
internal static class CopyRoom
{
    /// <summary>Below this share of free space, a node has DiskPressure and takes no new pods.</summary>
    private const double PressureShare = 0.15;

    /// <summary>True if a node can receive so many bytes, beside those that it is going to get before.</summary>
    public static bool Fits(long bytes, VolumeUsage node, long before = 0) =>
        bytes == 0 || node.DiskFree - before - bytes >= ReserveOf(node.DiskFree, node.DiskBytes, isOfNode: true);

    /// <summary>A copy takes two thirds of the free space, or all down to a sixth of the disk. It never causes DiskPressure.</summary>
    public static long ReserveOf(long free, long total, bool isOfNode)
    {
        long reserve = Math.Max(Math.Min(free / 3, total / 6), Math.Min(total / 20, 1L << 30));
        long pressure = (long)(total * PressureShare);
        return isOfNode && free >= pressure ? Math.Max(reserve, Math.Min(total / 6, (free + pressure) / 2)) : reserve;
    }

    /// <summary>A restore takes more than a copy: all that causes no DiskPressure, and on a disk that is past that, nearly all.</summary>
    public static long ForRestore(long free, long total)
    {
        long pressure = (long)(total * PressureShare);
        return Math.Max(0, free - (free >= pressure ? pressure : Math.Min(total / 20, 1L << 30)));
    }

    public static long ReserveIn(string folder, ClusterLayout layout)
    {
        DriveInfo disk = new(folder);
        bool isOfNode = Directory.Exists(layout.Containerd) && new DriveInfo(layout.Containerd).TotalSize == disk.TotalSize;
        return ReserveOf(disk.AvailableFreeSpace, disk.TotalSize, isOfNode);
    }

    /// <summary>Passes on the entries of a full copy into the backups' folder, as long as its disk has more than its reserve.</summary>
    /// <exception cref="IOException">The disk has less.</exception>
    public static IEnumerable<TreeEntry> Guard(IEnumerable<TreeEntry> entries, ClusterLayout layout)
    {
        const int LookEvery = 1 << 20;
        (long reserve, long unseen) = (ReserveIn(layout.Backups, layout), 0);
        Extent Count(Extent extent)
        {
            unseen += extent.Data.Length;
            if (unseen >= LookEvery && new DriveInfo(layout.Backups).AvailableFreeSpace < reserve)
            {
                throw new IOException($"it would leave less than {reserve >> 20} MiB on the disk of {layout.Backups}");
            }

            unseen %= LookEvery;
            return extent;
        }

        return entries.Select(entry => entry.WithContent(content => content.Select(Count)));
    }
}
