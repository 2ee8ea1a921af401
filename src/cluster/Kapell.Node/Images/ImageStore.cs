using System.Formats.Tar;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace Kapell.Node.Images;

/// <summary>The position of a blob inside an archive, from which it is served without unpacking.</summary>
internal sealed record BlobPlace(string Archive, long Offset, long Bytes, string MediaType);

/// <summary>
/// The images in a folder of archives (OCI image layouts in tar files, as <c>kapell images build</c>, <c>skopeo copy
/// oci-archive:</c>, <c>buildah push oci-archive:</c> and <c>docker save</c> since Docker 25 write them), indexed by reference and
/// digest. The folder is read again when it has changed. Archives that cannot be read are reported and left out. Of several
/// archives with one tag, the one imported last has it; file times rank only those that were never imported.
/// </summary>
internal sealed class ImageStore(string folder, Action<string> report)
{
    private const long IndexBytesMax = 4 << 20;
    private static readonly string[] Endings = [".tar", ".tgz", ".tar.gz", ".tar.zst", ".tar.xz", ".tar.bz2"];
    private readonly Lock _gate = new(); // guards the four fields below
    private readonly Dictionary<string, Dictionary<string, string>> _namesByArchive = [];
    private Dictionary<string, string> _digestByReference = new(StringComparer.Ordinal);
    private Dictionary<string, BlobPlace> _blobs = new(StringComparer.Ordinal);
    private string _seen = "";

    public string Folder => folder;

    /// <summary>A second folder of archives, or null.</summary>
    public string? OwnFolder { get; init; }

    public IReadOnlyCollection<string> References
    {
        get
        {
            lock (_gate)
            {
                Refresh();
                return [.. _digestByReference.Keys];
            }
        }
    }

    /// <summary>The tags that were imported or built, in contrast to those of archives that were only copied into a folder.</summary>
    public IEnumerable<string> Imported => References.Where(reference => RecordsOf(reference).Length > 0);

    /// <param name="host">The registry that the client asked for, such as <c>docker.io</c>; empty to match any.</param>
    public BlobPlace? FindManifest(string host, string repository, string reference, out string digest)
    {
        lock (_gate)
        {
            Refresh();
            digest = reference;
            if (!reference.StartsWith("sha256:", StringComparison.Ordinal))
            {
                string suffix = repository + ":" + reference;
                string? found = host.Length > 0
                    ? Resolve(host + "/" + suffix)
                    : _digestByReference.Keys.Where(name => name.EndsWith("/" + suffix, StringComparison.Ordinal)).Select(Resolve)
                        .FirstOrDefault();
                if (found is null)
                {
                    return null;
                }

                digest = found;
            }

            return _blobs.GetValueOrDefault(digest);
        }
    }

    public BlobPlace? FindBlob(string digest)
    {
        lock (_gate)
        {
            Refresh();
            return _blobs.GetValueOrDefault(digest);
        }
    }

    public static Stream Open(BlobPlace place)
    {
        FileStream file = new(place.Archive, FileMode.Open, FileAccess.Read, FileShare.Read | FileShare.Delete, 64 << 10, useAsync: true);
        file.Position = place.Offset;
        return file;
    }

    /// <summary>Expands Docker's short names: <c>nginx</c> becomes <c>docker.io/library/nginx:latest</c>.</summary>
    public static string Normalize(string reference)
    {
        int slash = reference.IndexOf('/');
        string first = slash < 0 ? "" : reference[..slash];
        bool hasHost = first.Contains('.') || first.Contains(':') || first == "localhost";
        string name = hasHost ? reference : "docker.io/" + (slash < 0 ? "library/" : "") + reference;
        return name.LastIndexOf(':') > name.LastIndexOf('/') ? name : name + ":latest";
    }

    /// <returns>The digest of the manifest with this full name, or null.</returns>
    public string? DigestOf(string reference)
    {
        lock (_gate)
        {
            Refresh();
            return Resolve(reference);
        }
    }

    /// <summary>The tags in the archive with this file name; none if it is missing or unreadable.</summary>
    public string[] NamesIn(string archive)
    {
        string path = Path.Join(folder, archive);
        Dictionary<string, string> named = [];
        return File.Exists(path) && TryRead(path, named, []) ? [.. named.Keys] : [];
    }

    /// <summary>Gives a tag to the archive that was just written: into <see cref="OwnFolder"/> if there is one.</summary>
    /// <param name="archive">The archive's file name.</param>
    /// <param name="isForAllNodes">See <see cref="ImportRecord.IsForAllNodes"/>.</param>
    public void RecordImport(string reference, string archive, bool isForAllNodes)
    {
        string? sharedId = OwnFolder is null ? Guid.NewGuid().ToString("n") : RecordIn(folder, reference)?.SharedId;
        new ImportRecords(OwnFolder ?? folder, report).Write(reference, new ImportRecord(archive, sharedId, isForAllNodes));
    }

    /// <summary>Ranks a tag that was just pushed to the cluster of <see cref="OwnFolder"/> above the shared folder's import.</summary>
    public void RecordPush(string reference)
    {
        if (OwnFolder is not null && RecordIn(folder, reference) is { } shared)
        {
            new ImportRecords(OwnFolder, report).Write(reference, shared with { Archive = null });
        }
    }

    /// <summary>True if the tag was imported into the shared folder after every import into, and push to, this cluster.</summary>
    public bool IsSharedLatest(string reference)
    {
        if (RecordIn(folder, reference) is not { } shared || shared.SharedId == RecordIn(OwnFolder, reference)?.SharedId)
        {
            return false;
        }

        lock (_gate)
        {
            Refresh();
            return ImportedDigest(folder, reference) is not null;
        }
    }

    /// <summary>The tag's records in both folders. An archive that was only copied into a folder has none.</summary>
    public ImportRecord[] RecordsOf(string reference) =>
        [.. new[] { RecordIn(folder, reference), RecordIn(OwnFolder, reference) }.OfType<ImportRecord>()];

    /// <summary>Takes a name out of every archive that has it.</summary>
    /// <returns>False if none has it.</returns>
    public bool Remove(string reference)
    {
        lock (_gate)
        {
            Refresh();
            string[] holders = [.. _namesByArchive.Where(a => a.Value.ContainsKey(reference)).Select(static a => a.Key)];
            Array.ForEach(holders, archive => SavedImages.RemoveName(archive, reference));
            new ImportRecords(folder, report).Remove(reference);
            return holders.Length > 0;
        }
    }

    /// <summary>The full name of an entry of <c>index.json</c>, or null.</summary>
    public static string? NameOf(JsonNode manifest)
    {
        JsonNode? notes = manifest["annotations"];
        string? name = (string?)notes?["io.containerd.image.name"] ?? (string?)notes?["org.opencontainers.image.ref.name"];
        return name is null ? null : Normalize(name);
    }

    private ImportRecord? RecordIn(string? place, string reference) =>
        place is null ? null : new ImportRecords(place, report).Find(reference);

    /// <returns>Null if the tag was not imported into this folder, or its archive has been removed since.</returns>
    private string? ImportedDigest(string? place, string reference) => RecordIn(place, reference) is { Archive: { } archive }
        ? _namesByArchive.GetValueOrDefault(Path.Join(place, archive))?.GetValueOrDefault(reference) : null;

    private string? Resolve(string reference)
    {
        string? own = IsSharedLatest(reference) ? null : ImportedDigest(OwnFolder, reference);
        return own ?? ImportedDigest(folder, reference) ?? _digestByReference.GetValueOrDefault(reference);
    }

    /// <summary>Lists the archives, the oldest first.</summary>
    private string[] Archives() =>
    [
        .. new[] { folder, OwnFolder }.OfType<string>().Where(Directory.Exists).SelectMany(Directory.GetFiles)
            .Where(static f => Endings.Any(e => f.EndsWith(e, StringComparison.Ordinal)))
            .OrderBy(File.GetLastWriteTimeUtc).ThenBy(static f => f, StringComparer.Ordinal),
    ];

    private void Refresh()
    {
        string[] archives = Archives();
        string seen = string.Join('\n', archives.Select(a => $"{a} {File.GetLastWriteTimeUtc(a).Ticks} {new FileInfo(a).Length}"));
        if (seen == _seen)
        {
            return;
        }

        Dictionary<string, string> references = new(StringComparer.Ordinal);
        Dictionary<string, BlobPlace> blobs = new(StringComparer.Ordinal);
        _namesByArchive.Clear();
        foreach (string archive in archives)
        {
            Dictionary<string, string> named = [];
            if (TryRead(archive, named, blobs))
            {
                _namesByArchive[archive] = named;
                foreach ((string name, string digest) in named)
                {
                    references[name] = digest;
                }
            }
        }

        _seen = seen;
        _digestByReference = references;
        _blobs = blobs;
    }

    private bool TryRead(string archive, Dictionary<string, string> references, Dictionary<string, BlobPlace> blobs)
    {
        try
        {
            ReadArchive(archive, references, blobs);
            return true;
        }
        catch (Exception e) when (e is IOException or InvalidDataException or JsonException or InvalidOperationException or FormatException)
        {
            report($"image archive {archive} cannot be read and is left out: {e.Message}");
            return false;
        }
    }

    private static void ReadArchive(string archive, Dictionary<string, string> references, Dictionary<string, BlobPlace> blobs)
    {
        if (!archive.EndsWith(".tar", StringComparison.Ordinal))
        {
            throw new InvalidDataException("it is compressed; next: kapell images import, and remove it");
        }

        using FileStream file = new(archive, FileMode.Open, FileAccess.Read, FileShare.Read | FileShare.Delete);
        using TarReader tar = new(file);
        JsonObject? index = null;
        Dictionary<string, BlobPlace> found = new(StringComparer.Ordinal);
        while (tar.GetNextEntry() is { } entry)
        {
            string name = entry.Name.TrimStart('.', '/');
            if (entry.EntryType is not (TarEntryType.RegularFile or TarEntryType.V7RegularFile))
            {
                continue;
            }

            if (name == "index.json" && entry.Length < IndexBytesMax)
            {
                index = JsonNode.Parse(entry.DataStream!) as JsonObject;
            }
            else if (name.StartsWith("blobs/sha256/", StringComparison.Ordinal))
            {
                found["sha256:" + name["blobs/sha256/".Length..]] = new BlobPlace(archive, entry.DataOffset, entry.Length,
                    "application/octet-stream");
            }
        }

        if (index is null)
        {
            throw new InvalidDataException("it holds no index.json, so it is not an OCI image layout; next: kapell images import");
        }

        foreach (JsonNode item in (index["manifests"]?.AsArray() ?? []).OfType<JsonNode>())
        {
            string digest = (string?)item["digest"] ?? throw new InvalidDataException("index.json names a manifest without digest");
            if (!found.TryGetValue(digest, out BlobPlace? place))
            {
                throw new InvalidDataException($"index.json names {digest}, which is not in the archive");
            }

            found[digest] = place with { MediaType = (string?)item["mediaType"] ?? "application/vnd.oci.image.manifest.v1+json" };
            NameParts(file, found[digest], found);
            if (NameOf(item) is { } name)
            {
                references[name] = digest;
            }
        }

        foreach ((string digest, BlobPlace place) in found)
        {
            blobs[digest] = place;
        }
    }

    /// <summary>
    /// Gives the manifests in an index for several platforms their media types, so that each can be pulled by its digest.
    /// </summary>
    private static void NameParts(FileStream file, BlobPlace index, Dictionary<string, BlobPlace> found)
    {
        if (index.Bytes > IndexBytesMax || !(index.MediaType.Contains(".index.", StringComparison.Ordinal)
            || index.MediaType.Contains(".list.", StringComparison.Ordinal)))
        {
            return;
        }

        using SliceStream content = new(file, index.Offset, index.Bytes);
        foreach (JsonNode part in (JsonNode.Parse(content)?["manifests"]?.AsArray() ?? []).OfType<JsonNode>())
        {
            if ((string?)part["digest"] is { } digest && (string?)part["mediaType"] is { } type
                && found.TryGetValue(digest, out BlobPlace? place))
            {
                found[digest] = place with { MediaType = type };
            }
        }
    }
}
