using Kapell.Cluster.Restic;
using Kapell.Kubelet.Trees;

namespace Kapell.Cluster.Backups;

/// <summary>The section of a volume whose files are in a <see cref="VolumeRepository"/>.</summary>
/// <param name="Repository">The repository's path at that time.</param>
/// <param name="Lacks">What the copy lacks; empty if it is complete.</param>
/// <param name="WhyUnfrozen">See <see cref="Unfrozen"/>; empty for a copy of one moment.</param>
internal sealed record SnapshotLink(string Repository, BlobId Snapshot, BlobId Tree, string Lacks, string WhyUnfrozen)
{
    /// <summary>The section's first byte, which begins no <see cref="TreeArchive"/>.</summary>
    private const byte Mark = 0xFF;

    /// <summary>The entries that follow the tree.</summary>
    public IEnumerable<Omission> Omissions =>
        new Omission[] { new(Lacks), new Unfrozen(WhyUnfrozen) }.Where(static omission => omission.Reason.Length > 0);

    /// <returns>Null if the section has the files themselves.</returns>
    public static SnapshotLink? Read(Stream section)
    {
        BinaryReader reader = new(section);
        BlobId Id() => BlobId.From(reader.ReadBytes(BlobId.Bytes));
        return reader.ReadByte() == Mark ? new(reader.ReadString(), Id(), Id(), reader.ReadString(), reader.ReadString()) : null;
    }

    public void Write(Stream section)
    {
        BinaryWriter writer = new(section);
        writer.Write(Mark);
        writer.Write(Repository);
        writer.Write(Snapshot.ToArray());
        writer.Write(Tree.ToArray());
        writer.Write(Lacks);
        writer.Write(WhyUnfrozen);
    }

    public string PathBeside(string backups) => Path.Combine(backups, Path.GetFileName(Repository));

    /// <summary>Finds the repository beside a backup. The server's own does not count, or a lone copy of a file would verify.</summary>
    /// <exception cref="InvalidDataException">It is not there.</exception>
    public string FindRepository(string backups)
    {
        string beside = PathBeside(backups);
        if (!Directory.Exists(beside))
        {
            throw new InvalidDataException($"its files are in the server's folder {Repository}; put that folder beside the backup");
        }

        return beside;
    }
}
