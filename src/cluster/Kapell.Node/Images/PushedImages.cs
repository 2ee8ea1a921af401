using System.Security.Cryptography;
using System.Text.Json;
using System.Text.RegularExpressions;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Node.Images;

/// <summary>
/// The files of a cluster's registry. <c>blobs/HEX</c> is content, shared by all repositories. <c>repositories/NAME/manifests/HEX</c> holds
/// a manifest's media type, and <c>repositories/NAME/tags/TAG</c> a digest. Each file appears atomically and after all that it refers to,
/// so readers need no lock.
/// </summary>
internal sealed partial class PushedImages(ClusterLayout layout, TimeProvider time)
{
    private const string Sha256 = "sha256:";

    /// <summary>The registry's part of its images' names, such as <c>localhost:5000</c>; null if it has never run.</summary>
    public string? Host => Read(HostFile);

    /// <summary>The folder for unfinished uploads.</summary>
    public string Uploads => Path.Combine(Folder, "uploads");

    public IEnumerable<string> Repositories => Names(Path.Combine(Folder, "repositories")).Select(static n => n.Replace('+', '/'));

    /// <summary>The full names of all tags.</summary>
    public IEnumerable<string> References => Repositories.SelectMany(r => TagsOf(r).Select(tag => $"{Host}/{r}:{tag}"));

    private string Folder => Path.Combine(layout.OwnImages, "registry");

    private string HostFile => Path.Combine(Folder, "host");

    private string Blobs => Path.Combine(Folder, "blobs");

    public static bool IsRepository(string name) => name.Length < 256 && RepositoryPattern().IsMatch(name);

    public static bool IsTag(string text) => TagPattern().IsMatch(text);

    public static bool IsDigest(string text) => DigestPattern().IsMatch(text);

    /// <summary>Prepares the folder for the one process that accepts pushes, and drops the uploads of an earlier one.</summary>
    public void Open(string host)
    {
        FolderTree.Delete(Uploads);
        Directory.CreateDirectory(Uploads);
        Directory.CreateDirectory(Blobs);
        Write(HostFile, host);
    }

    public IEnumerable<string> TagsOf(string repository) => Names(TagFile(repository, ""));

    public BlobPlace? FindBlob(string digest) => IsDigest(digest) && new FileInfo(BlobFile(digest)) is { Exists: true } file
        ? new BlobPlace(file.FullName, 0, file.Length, "application/octet-stream") : null;

    /// <param name="reference">A tag or a digest.</param>
    public (BlobPlace Place, string Digest)? FindManifest(string repository, string reference)
    {
        if (!IsRepository(repository))
        {
            return null;
        }

        string? digest = IsTag(reference) ? Read(TagFile(repository, reference)) : reference;
        if (digest is null || FindBlob(digest) is not { } blob || Read(ManifestFile(repository, digest)) is not { } mediaType)
        {
            return null;
        }

        return (blob with { MediaType = mediaType }, digest);
    }

    /// <returns>The digest of the manifest with this full name, or null.</returns>
    public string? DigestOf(string name) => TagFileOf(name) is { } file ? Read(file) : null;

    /// <summary>True if a tag leads to something that no container runs, such as a Helm chart.</summary>
    public bool IsArtifact(string name) => DigestOf(name) is { } digest && FindBlob(digest) is { } manifest
        && Parse(File.ReadAllBytes(manifest.Archive)).Get("config").Text("mediaType")
            is not ("" or LayoutWriter.ConfigType or "application/vnd.docker.container.image.v1+json");

    /// <summary>Makes a finished upload a blob.</summary>
    /// <exception cref="RegistryException">The content has another digest.</exception>
    public async Task AddBlobAsync(FileStream upload, string digest, CancellationToken stopping)
    {
        upload.Position = 0;
        Demand(digest, Sha256 + Convert.ToHexStringLower(await SHA256.HashDataAsync(upload, stopping)));
        DurableFile.Sync(upload);
        await upload.DisposeAsync(); // readers could not open a blob that is still locked
        DurableFile.Rename(upload.Name, BlobFile(digest));
    }

    /// <param name="reference">A tag or a digest.</param>
    /// <returns>The manifest's digest.</returns>
    /// <exception cref="RegistryException">The manifest is invalid, or refers to missing content.</exception>
    public async Task<string> AddManifestAsync(string repository, string reference, string mediaType, byte[] content,
        CancellationToken stopping)
    {
        string digest = Sha256 + Convert.ToHexStringLower(SHA256.HashData(content));
        if (!IsTag(reference))
        {
            Demand(reference, digest);
        }

        JsonElement manifest = Parse(content);
        mediaType = manifest.Text("mediaType") is { Length: > 0 } stated ? stated : mediaType;
        if (!MediaTypePattern().IsMatch(mediaType))
        {
            throw new RegistryException(400, "MANIFEST_INVALID", "the manifest has no valid media type");
        }

        using IDisposable noPruning = await LockAsync(stopping);
        foreach (JsonElement part in PartsOf(manifest).Where(static p => !p.Items("urls").Any()))
        {
            if (FindBlob(part.Text("digest"))?.Bytes != part.Long("size"))
            {
                throw new RegistryException(400, "MANIFEST_BLOB_UNKNOWN", $"no blob {part.Text("digest")} of {part.Long("size")} bytes");
            }
        }

        DurableFile.Write(BlobFile(digest), content, DurableFile.Public);
        Write(ManifestFile(repository, digest), mediaType);
        if (IsTag(reference))
        {
            Write(TagFile(repository, reference), digest);
        }

        return digest;
    }

    /// <summary>Removes the tag with this full name. Its content stays until <see cref="PruneAsync"/>.</summary>
    /// <returns>False if there is no such tag.</returns>
    public bool Remove(string name)
    {
        if (TagFileOf(name) is not { } file || !File.Exists(file))
        {
            return false;
        }

        File.Delete(file);
        return true;
    }

    /// <summary>Deletes the manifests and blobs that no tag leads to. A push that is under way then fails, and can be repeated.</summary>
    /// <param name="inUse">The digests of further manifests to keep.</param>
    /// <returns>The number of bytes freed.</returns>
    public async Task<long> PruneAsync(IEnumerable<string> inUse, CancellationToken stopping)
    {
        if (Host is null)
        {
            return 0;
        }

        using IDisposable noPushes = await LockAsync(stopping);
        (string Repository, string Digest)[] manifests =
            [.. Repositories.SelectMany(r => Names(ManifestFile(r, Sha256)).Select(hex => (r, Sha256 + hex)))];
        HashSet<string> isManifest = [.. manifests.Select(static m => m.Digest)], kept = [];
        Stack<string> rest = new(References.Select(DigestOf).OfType<string>().Concat(inUse));
        while (rest.TryPop(out string? digest))
        {
            if (kept.Add(digest) && isManifest.Contains(digest))
            {
                foreach (JsonElement part in PartsOf(Parse(await File.ReadAllBytesAsync(BlobFile(digest), stopping))))
                {
                    rest.Push(part.Text("digest"));
                }
            }
        }

        foreach ((string repository, string digest) in manifests.Where(m => !kept.Contains(m.Digest)))
        {
            File.Delete(ManifestFile(repository, digest));
        }

        long freed = 0;
        foreach (BlobPlace blob in Names(Blobs).Select(static hex => Sha256 + hex).Except(kept).Select(FindBlob).OfType<BlobPlace>())
        {
            File.Delete(blob.Archive);
            freed += blob.Bytes;
        }

        return freed;
    }

    private static void Demand(string stated, string actual)
    {
        if (stated != actual)
        {
            throw new RegistryException(400, "DIGEST_INVALID", $"the content has the digest {actual}, not \"{stated}\"");
        }
    }

    private static JsonElement Parse(byte[] content)
    {
        JsonElement manifest;
        try
        {
            manifest = JsonElement.Parse(content);
        }
        catch (JsonException e)
        {
            throw new RegistryException(400, "MANIFEST_INVALID", e.Message);
        }

        if (manifest.Long("schemaVersion") != 2 || !(manifest.Has("config") || manifest.Has("manifests")))
        {
            throw new RegistryException(400, "MANIFEST_INVALID", "this is neither an image manifest nor an index of schemaVersion 2");
        }

        return manifest;
    }

    private static IEnumerable<JsonElement> PartsOf(JsonElement manifest) =>
        manifest.Items("layers").Concat(manifest.Items("manifests")).Concat(manifest.Has("config") ? [manifest.Get("config")] : []);

    // Drafts of files begin with a dot.
    private static IEnumerable<string> Names(string folder) => !Directory.Exists(folder) ? []
        : new DirectoryInfo(folder).GetFileSystemInfos().Select(static f => f.Name).Where(static n => n[0] != '.')
            .Order(StringComparer.Ordinal);

    private static string? Read(string file) => File.Exists(file) ? File.ReadAllText(file) : null;

    private static void Write(string file, string text)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(file)!);
        DurableFile.WriteText(file, text, DurableFile.Public);
    }

    private Task<IDisposable> LockAsync(CancellationToken stopping) => LockFile.TakeAsync(Path.Combine(Folder, "lock"), time, stopping);

    private string BlobFile(string digest) => Path.Combine(Blobs, digest[Sha256.Length..]);

    private string FolderOf(string repository) => Path.Combine(Folder, "repositories", repository.Replace('/', '+'));

    private string ManifestFile(string repository, string digest) =>
        Path.Combine(FolderOf(repository), "manifests", digest[Sha256.Length..]);

    private string TagFile(string repository, string tag) => Path.Combine(FolderOf(repository), "tags", tag);

    private string? TagFileOf(string name) => name.Split('/', 2) is [var host, var rest] && host == Host
        && rest.Split(':') is [var repository, var tag] && IsRepository(repository) && IsTag(tag) ? TagFile(repository, tag) : null;

    [GeneratedRegex(@"^[a-z0-9]+(([./]|__?|-+)[a-z0-9]+)*\z")]
    private static partial Regex RepositoryPattern();

    [GeneratedRegex(@"^[a-zA-Z0-9_][a-zA-Z0-9._-]{0,127}\z")]
    private static partial Regex TagPattern();

    [GeneratedRegex(@"^sha256:[0-9a-f]{64}\z")]
    private static partial Regex DigestPattern();

    [GeneratedRegex(@"^application/[a-zA-Z0-9.+_-]{1,127}\z")]
    private static partial Regex MediaTypePattern();
}
