using Kapell.Cluster.DataFolder;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Trees;

namespace Kapell.Cluster.Backups;

/// <summary>Stops the restore of a volume before its files make a node erase the kept folder of another claim.</summary>
/// <param name="Claim">That claim, as NAMESPACE/NAME.</param>
internal sealed record WriteLimit(string Node, string Claim, KeptFolder Kept)
{
    private const int BlockBytes = 4096;

    /// <exception cref="UpException">The entries so far need more than <see cref="KeptFolder.Room"/>.</exception>
    public IEnumerable<TreeEntry> Guard(IEnumerable<TreeEntry> entries)
    {
        long room = Kept.Room;
        T Charge<T>(T part, long bytes) => (room -= bytes) >= 0 ? part : throw new UpException(
            $"its files would fill the disk of {Node}, which would then erase those that it has kept of the deleted claim {Claim}",
            $"restore {Claim} first, or make room on {Node}. If those files are not needed, delete "
                + $"volumes/{DeletedVolumes.FolderName}/{Kept.Deleted.Name} there");

        return entries.Select(entry =>
            Charge(entry, BlockBytes).WithContent(content => content.Select(extent => Charge(extent, extent.Data.Length))));
    }
}
