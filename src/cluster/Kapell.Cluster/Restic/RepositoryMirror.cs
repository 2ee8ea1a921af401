using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Restic;

/// <summary>
/// Copies a repository's files to a bucket and back, beside any writer. The bucket loses only what the repository has discarded on purpose,
/// so damage on the server does not spread.
/// </summary>
/// <param name="prefix">The repository's folder in the bucket, with the last slash.</param>
/// <param name="objects">The bucket's listing.</param>
internal sealed class RepositoryMirror(Repository repository, IBucket bucket, string prefix, IEnumerable<(string Name, long Bytes)> objects)
{
    private const int RoundsMax = 5;
    private const string Config = "config";

    /// <summary>Each kind of file needs the later ones.</summary>
    private static readonly string[] Kinds = [Repository.Snapshots, Repository.Indexes, Repository.Packs, Repository.Keys];

    private readonly Dictionary<string, long> _there =
        objects.Where(o => o.Name.StartsWith(prefix, StringComparison.Ordinal)).ToDictionary();

    public long Bytes => _there.Values.Sum();

    /// <summary>True lets a download skip the files that an earlier round of it has fetched.</summary>
    public bool Resumes { get; init; }

    /// <summary>The packs that were not uploaded, because a damaged one would hide the blobs that replace it.</summary>
    public HashSet<BlobId> DamagedPacks { get; } = [];

    /// <summary>Uploads what the bucket lacks, and then deletes there what the repository had discarded before.</summary>
    /// <param name="keptSince">A file that was discarded after this time stays, because a backup in the bucket may need it.</param>
    /// <exception cref="IOException">The bucket fails, or the repository is pruned all the time.</exception>
    public async Task UploadAsync(DateTimeOffset keptSince, CancellationToken stopping)
    {
        FileInfo[] marks = Directory.CreateDirectory(Path.Combine(repository.Folder, Repository.Discarded)).GetFiles();
        for (int round = 1; !await TryUploadAsync(stopping); round++)
        {
            if (round == RoundsMax)
            {
                throw new IOException($"{repository.Folder} has been pruned during each of {RoundsMax} attempts");
            }
        }

        foreach (string kind in DamagedPacks.Count == 0 ? Kinds : [])
        {
            foreach (FileInfo mark in marks.Where(mark => mark.LastWriteTimeUtc < keptSince))
            {
                if (mark.Name.Split('-') is [var own, var name] && own == kind && BlobId.Parse(name) is { } id)
                {
                    await DeleteAsync(repository.PathOf(kind, id), stopping);
                    mark.Delete();
                }
            }
        }
    }

    /// <summary>Downloads the snapshots and the packs. Only restic needs the other files.</summary>
    public async Task DownloadAsync(CancellationToken stopping)
    {
        await DownloadAsync(Repository.Snapshots, stopping);
        await DownloadAsync(Repository.Packs, stopping);
    }

    public bool Has(Snapshot snapshot) => _there.ContainsKey(NameOf(repository.PathOf(Repository.Snapshots, snapshot.Id)));

    public async Task DownloadAsync(string kind, CancellationToken stopping)
    {
        foreach (string name in _there.Keys)
        {
            string[] parts = name[prefix.Length..].Split('/');
            if (parts[0] == kind && BlobId.Parse(parts[^1]) is { } id && !(Resumes && File.Exists(repository.PathOf(kind, id))))
            {
                string path = repository.PathOf(parts[0], id);
                Directory.CreateDirectory(DurableFile.ParentOf(path));
                using FileDraft target = new(path);
                await bucket.GetAsync(name, target.Stream, stopping);
                target.Commit();
            }
        }
    }

    private string NameOf(string path) => prefix + Path.GetRelativePath(repository.Folder, path).Replace('\\', '/');

    /// <returns>False if a prune has moved blobs meanwhile, perhaps into packs that were not listed.</returns>
    private async Task<bool> TryUploadAsync(CancellationToken stopping)
    {
        string[] files = [.. Kinds.SelectMany(kind => repository.List(kind).Select(id => repository.PathOf(kind, id)))];
        try
        {
            string config = Path.Combine(repository.Folder, Config);
            await (File.Exists(config) && IsLacked(config) ? PutAsync(config, stopping) : Task.CompletedTask);
            foreach (string path in Enumerable.Reverse(files).Where(IsLacked))
            {
                await (IsDamagedPack(path) ? Task.CompletedTask : PutAsync(path, stopping));
            }
        }
        catch (FileNotFoundException)
        {
            return false;
        }

        return Array.TrueForAll(files, File.Exists);
    }

    /// <summary>True also if the bucket's copy is cut short.</summary>
    private bool IsLacked(string path) => _there.GetValueOrDefault(NameOf(path), -1) < new FileInfo(path).Length;

    private bool IsDamagedPack(string path)
    {
        if (BlobId.Parse(Path.GetFileName(path)) is not { } id || path != repository.PathOf(Repository.Packs, id)
            || repository.IsIntact(Repository.Packs, id))
        {
            return false;
        }

        Directory.CreateDirectory(Path.Combine(repository.Folder, Repository.Suspects));
        UnsyncedFile.Write(repository.PathOf(Repository.Suspects, id), []);
        DamagedPacks.Add(id);
        return true;
    }

    private async Task PutAsync(string path, CancellationToken stopping)
    {
        await using FileStream source = new(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
        await bucket.PutAsync(NameOf(path), source, source.Length, stopping);
        _there[NameOf(path)] = source.Length;
    }

    private async Task DeleteAsync(string path, CancellationToken stopping)
    {
        if (!File.Exists(path) && _there.Remove(NameOf(path)))
        {
            await bucket.DeleteAsync(NameOf(path), stopping);
        }
    }
}
