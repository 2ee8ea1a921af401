using System.Runtime.InteropServices;
using Kapell.Storage;

namespace Kapell.Cluster.Restic;

/// <summary>
/// Keeps a repository's damage from spreading. A file that cannot be read lies aside for a week, because the error may pass. The packs
/// that a lost tree or snapshot may need are not pruned, because a bucket may have the lost part intact.
/// </summary>
internal sealed class DamagedFiles(Repository repository, DateTimeOffset now)
{
    /// <summary>Has a file for each lost tree or snapshot, with the packs that existed when the loss was found.</summary>
    private const string Holds = "damaged/holds";

    private static readonly TimeSpan KeptFor = TimeSpan.FromDays(7);

    public List<BlobId> Snapshots => repository.List(AsideOf(Repository.Snapshots));

    /// <summary>Takes a file out of the repository. A bucket keeps its copy.</summary>
    public void SetAside(string kind, BlobId id)
    {
        string aside = repository.PathOf(AsideOf(kind), id);
        try
        {
            Directory.CreateDirectory(DurableFile.ParentOf(aside));
            File.SetLastWriteTimeUtc(repository.PathOf(kind, id), now.UtcDateTime);
            DurableFile.Rename(repository.PathOf(kind, id), aside);
        }
        catch (IOException e) when (DiskError.IsFull(e) && kind == Repository.Packs)
        {
            repository.Delete(kind, id); // Only then can a later copy store its blobs again.
        }
    }

    /// <summary>Puts back the files that can be read again, and deletes those whose week is over.</summary>
    public void Review(string kind)
    {
        foreach (BlobId id in repository.List(AsideOf(kind)))
        {
            string aside = repository.PathOf(AsideOf(kind), id);
            if (repository.IsIntact(AsideOf(kind), id))
            {
                Directory.CreateDirectory(DurableFile.ParentOf(repository.PathOf(kind, id)));
                DurableFile.Rename(aside, repository.PathOf(kind, id));
            }
            else if (now - File.GetLastWriteTimeUtc(aside) > KeptFor)
            {
                repository.Delete(AsideOf(kind), id);
            }
        }
    }

    /// <summary>Returns the packs that the lost trees and snapshots may need. Those written after a loss are not among them.</summary>
    public HashSet<BlobId> PacksNeededBy(HashSet<BlobId> lost, BlobId[] packs)
    {
        repository.List(Holds).FindAll(id => !lost.Contains(id)).ForEach(id => repository.Delete(Holds, id));
        return [.. lost.SelectMany(id => Hold(repository.PathOf(Holds, id), packs))];
    }

    private static string AsideOf(string kind) => "damaged/" + kind;

    private static BlobId[] Hold(string file, BlobId[] packs)
    {
        try
        {
            if (File.Exists(file))
            {
                return MemoryMarshal.Cast<byte, BlobId>(File.ReadAllBytes(file)).ToArray();
            }

            Directory.CreateDirectory(DurableFile.ParentOf(file));
            DurableFile.Write(file, MemoryMarshal.AsBytes(packs.AsSpan()).ToArray());
        }
        catch (IOException e) when (DiskError.IsFull(e) || Repository.IsDamage(e))
        {
            // All present packs stay, and the next prune tries again.
        }

        return packs;
    }
}
