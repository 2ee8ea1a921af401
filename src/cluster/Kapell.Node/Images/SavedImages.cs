using System.Formats.Tar;
using System.IO.Compression;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Node.Runtime;
using Kapell.Storage;
using ZstdSharp;

namespace Kapell.Node.Images;

/// <summary>
/// Reads an archive of images as <c>docker save</c>, <c>podman save</c> and <c>skopeo copy</c> write them, compressed or not, and
/// writes them as the layout that the local registry serves.
/// </summary>
internal sealed class SavedImages : IDisposable
{
    private const long DescriptionBytesMax = 4 << 20;
    private readonly FileStream _file;
    private readonly Dictionary<string, (long Offset, long Length)> _files = new(StringComparer.Ordinal);
    private readonly Dictionary<string, string> _links = new(StringComparer.Ordinal);

    private SavedImages(FileStream file) => _file = file;

    /// <param name="path">The archive; <c>-</c> is the standard input.</param>
    /// <param name="work">A folder for temporary, uncompressed copies.</param>
    /// <param name="stopping">Cancels the reading.</param>
    /// <exception cref="InvalidDataException">The file is not an image archive, or is damaged.</exception>
    public static async Task<SavedImages> OpenAsync(string path, string work, CancellationToken stopping)
    {
        FileStream file = path == "-" ? await CopyAsync(Console.OpenStandardInput(), work, stopping) : File.OpenRead(path);
        file = file.CanSeek ? file : await CopyAsync(file, work, stopping); // a pipe
        string? packer = (file.ReadByte(), file.ReadByte(), file.ReadByte(), file.ReadByte()) switch
        {
            (0x1f, 0x8b, _, _) => "gzip",
            (0x28, 0xb5, 0x2f, 0xfd) or ( >= 0x50 and <= 0x5f, 0x2a, 0x4d, 0x18) => "zstd",
            (0xfd, '7', 'z', 'X') => "xz",
            ('B', 'Z', 'h', _) => "bzip2",
            _ => null,
        };
        file.Position = 0;
        if (packer is not null)
        {
            await using FileStream packed = file;
            try
            {
                file = await (packer switch
                {
                    "gzip" => CopyAsync(new GZipStream(packed, CompressionMode.Decompress), work, stopping),
                    "zstd" => CopyAsync(new DecompressionStream(packed), work, stopping),
                    _ => UnpackAsync(packer, packed.Name, work, stopping),
                });
            }
            catch (Exception e) when (e is InvalidDataException or ZstdException or EndOfStreamException)
            {
                throw new InvalidDataException($"{path} is damaged or cut off: {e.Message}", e);
            }
        }

        SavedImages saved = new(file);
        try
        {
            saved.List();
        }
        catch (Exception e) when (e is IOException or InvalidDataException or FormatException)
        {
            file.Dispose();
            throw new InvalidDataException($"{path} is no archive of images: {e.Message}", e);
        }

        return saved;
    }

    /// <summary>True if the archive names each of its images.</summary>
    public bool HasNames()
    {
        if (_files.ContainsKey("manifest.json") && !HasNamedIndex(""))
        {
            return Parse("manifest.json").AsArray().All(static image => image?["RepoTags"] is JsonArray { Count: > 0 });
        }

        return (Parse("index.json")["manifests"]?.AsArray() ?? []).All(static manifest => OwnNameOf(manifest) is not null);
    }

    /// <param name="folder">The folder that the registry serves.</param>
    /// <param name="name">The image's name, for an archive that has none.</param>
    /// <returns>The names under which pods find the images.</returns>
    /// <exception cref="InvalidDataException">Something is missing in the archive, or it has no name.</exception>
    public IReadOnlyList<string> WriteTo(string folder, string name)
    {
        List<string> names = [];
        string partial = Path.Combine(folder, $"import-{Guid.NewGuid():n}");
        try
        {
            using (LayoutWriter layout = new(partial))
            {
                layout.Complete(_files.ContainsKey("manifest.json") && !HasNamedIndex(name) ? Docker(layout, name, names)
                    : Layout(layout, name, names));
            }

            DurableFile.Rename(partial, Path.Combine(folder, FileNameIn(folder, names)));
            return names;
        }
        finally
        {
            File.Delete(partial);
        }
    }

    /// <summary>Rewrites a served archive without one of its names, or deletes it if it has no other image.</summary>
    public static void RemoveName(string archive, string reference)
    {
        using SavedImages saved = new(File.OpenRead(archive));
        saved.List();
        JsonObject[] kept = [.. saved.Parse("index.json")["manifests"]!.AsArray().OfType<JsonObject>()
            .Where(m => ImageStore.NameOf(m) != reference).Select(static m => m.DeepClone().AsObject())];
        if (kept.Length == 0)
        {
            File.Delete(archive);
            return;
        }

        DateTime written = File.GetLastWriteTimeUtc(archive);
        using (LayoutWriter layout = new(archive))
        {
            saved.CopyBlobs(layout);
            layout.Complete(kept);
        }

        // The time must change for running nodes to read the archive again, but its tags must not come to hide newer archives.
        File.SetLastWriteTimeUtc(archive, written.AddMilliseconds(-1));
    }

    public static string FileName(string reference) => reference.Replace('/', '_').Replace(':', '_').Replace('@', '_') + ".tar";

    /// <summary>Names the archive of these images, so that it replaces none that has other images.</summary>
    public static string FileNameIn(string folder, IReadOnlyList<string> names)
    {
        // The images a/b:1 and a_b:1 have the same plain name. The node's log reports unreadable archives.
        string plain = FileName(names[0]);
        if (names.Count == 1 && new ImageStore(folder, static _ => { }).NamesIn(plain).All(names.Contains))
        {
            return plain;
        }

        string set = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(string.Join(' ', names))))[..12];
        return FileName($"{names[0]}+{set}");
    }

    public void Dispose() => _file.Dispose();

    private static async Task<FileStream> CopyAsync(Stream source, string work, CancellationToken stopping)
    {
        FileStream file = new(Path.Combine(work, Guid.NewGuid().ToString("n")), FileMode.CreateNew, FileAccess.ReadWrite, FileShare.Read,
            64 << 10, FileOptions.DeleteOnClose);
        await using (source)
        {
            await source.CopyToAsync(file, stopping);
        }

        await file.FlushAsync(stopping);
        file.Position = 0;
        return file;
    }

    /// <summary>.NET has neither xz nor bzip2, so the machine's program reads them.</summary>
    private static async Task<FileStream> UnpackAsync(string packer, string packed, string work, CancellationToken stopping)
    {
        string plain = Path.Combine(work, "plain.tar"), program = HostProcess.Find(packer)
            ?? throw new CommandFailedException($"the archive is compressed with {packer}", $"install the program {packer}");
        ProcessResult result = await HostProcess.RunAsync("sh", ["-c", "exec \"$0\" -dc <\"$1\" >\"$2\"", program, packed, plain],
            stopping);
        return result.ExitCode == 0 ? File.OpenRead(plain) : throw new InvalidDataException(result.Error.Trim());
    }

    /// <summary>Docker 25 and containerd write both lists. Only <c>index.json</c> has the manifests, and so the images' digests.</summary>
    private bool HasNamedIndex(string given) =>
        _files.ContainsKey("index.json") && Parse("index.json")["manifests"] is JsonArray { Count: > 0 } all
        && (all.All(static m => m?["annotations"]?["io.containerd.image.name"] is not null) || (given.Length > 0 && all.Count == 1));

    private List<JsonObject> Docker(LayoutWriter layout, string given, List<string> names)
    {
        List<JsonObject> manifests = [];
        foreach (JsonNode image in Parse("manifest.json").AsArray().OfType<JsonNode>())
        {
            string configPath = (string?)image["Config"] ?? throw new InvalidDataException("manifest.json names no configuration");
            JsonObject config = Checked(configPath, layout.Blob(Open(configPath), LayoutWriter.ConfigType), null);
            string[] digests = [.. (Parse(configPath)["rootfs"]?["diff_ids"] as JsonArray ?? []).Select(static d => (string?)d ?? "")];
            List<JsonObject> layers = [];
            foreach (string path in (image["Layers"]?.AsArray() ?? []).Select(static l => (string?)l ?? ""))
            {
                using Stream layer = Open(path);
                string type = LayoutWriter.LayerTypeOf(layer);
                // The configuration's diff_ids are digests of uncompressed layers, so only those can be verified against them.
                layers.Add(Checked(path, layout.Blob(layer, type),
                    type == LayoutWriter.LayerType ? digests.ElementAtOrDefault(layers.Count) : null));
            }

            string[] tags = [.. (image["RepoTags"] as JsonArray ?? []).Select(static t => (string?)t ?? "")];
            foreach (string reference in Names(tags, given, names))
            {
                manifests.Add(layout.Image(reference, config.DeepClone().AsObject(), layers.Select(static l => l.DeepClone().AsObject())));
            }
        }

        return manifests.Count > 0 ? manifests : throw new InvalidDataException("the archive holds no image");
    }

    private void CopyBlobs(LayoutWriter layout)
    {
        foreach (string blob in _files.Keys.Where(static f => f.StartsWith("blobs/sha256/", StringComparison.Ordinal)).ToArray())
        {
            using Stream content = Open(blob);
            JsonObject written = layout.Blob(content, "");
            Checked(blob, written, null);
        }
    }

    private List<JsonObject> Layout(LayoutWriter layout, string given, List<string> names)
    {
        CopyBlobs(layout);
        List<JsonObject> manifests = [];
        foreach (JsonObject manifest in (Parse("index.json")["manifests"]?.AsArray() ?? []).OfType<JsonObject>())
        {
            string? full = OwnNameOf(manifest);
            foreach (string reference in Names(full is null ? [] : [full], given, names))
            {
                manifests.Add(LayoutWriter.Named(manifest.DeepClone().AsObject(), reference));
            }
        }

        return manifests.Count > 0 ? manifests : throw new InvalidDataException("the archive holds no image");
    }

    /// <summary>Returns the blob if its digest matches the stated one, or else the one in its file name.</summary>
    /// <exception cref="InvalidDataException">The digest does not match.</exception>
    private static JsonObject Checked(string path, JsonObject blob, string? stated)
    {
        string name = Path.GetFileNameWithoutExtension(path);
        stated ??= name.Length == 64 && name.All(char.IsAsciiHexDigitLower) ? "sha256:" + name : null;
        return stated is null || (string?)blob["digest"] == stated ? blob
            : throw new InvalidDataException($"{path} is damaged: its content has the digest {blob["digest"]}, not {stated}");
    }

    private static string? OwnNameOf(JsonNode? manifest) => (string?)manifest?["annotations"]?["io.containerd.image.name"]
        ?? (string?)manifest?["annotations"]?["org.opencontainers.image.ref.name"];

    private static string[] Names(string[] own, string given, List<string> names)
    {
        string[] wanted = given.Length > 0 ? [given] : own;
        if (wanted.Length == 0)
        {
            throw new InvalidDataException("the image has no name in the archive; say --as docker.io/library/NAME:TAG");
        }

        string[] all = [.. wanted.Select(ImageStore.Normalize)];
        names.AddRange(all);
        return all;
    }

    private JsonNode Parse(string path)
    {
        using Stream content = Open(path);
        return content.Length <= DescriptionBytesMax && JsonNode.Parse(content) is { } node ? node
            : throw new InvalidDataException($"{path} is empty or too long");
    }

    private SliceStream Open(string path)
    {
        string target = _links.GetValueOrDefault(path, path);
        return _files.TryGetValue(target, out (long Offset, long Length) place)
            ? new SliceStream(_file, place.Offset, place.Length)
            : throw new InvalidDataException($"the archive lacks {path}");
    }

    private void List()
    {
        using TarReader tar = new(_file, leaveOpen: true);
        string name = "its first file";
        while (Next(tar, name) is { } entry)
        {
            name = Clean(entry.Name);
            if (entry.DataOffset + entry.Length > _file.Length)
            {
                throw new InvalidDataException($"it is cut off in {name}");
            }

            switch (entry.EntryType)
            {
                case TarEntryType.RegularFile or TarEntryType.V7RegularFile:
                    _files[name] = (entry.DataOffset, entry.Length);
                    break;
                case TarEntryType.SymbolicLink: // docker writes equal layers once
                    _links[name] = Clean(Path.GetFullPath(Path.Combine("/", Path.GetDirectoryName(name) ?? "", entry.LinkName)));
                    break;
                case TarEntryType.HardLink:
                    _links[name] = Clean(entry.LinkName);
                    break;
                default:
                    break;
            }
        }

        if (!_files.ContainsKey("manifest.json") && !_files.ContainsKey("index.json"))
        {
            throw new InvalidDataException("it has neither manifest.json nor index.json");
        }
    }

    private static TarEntry? Next(TarReader tar, string last)
    {
        try
        {
            return tar.GetNextEntry();
        }
        catch (EndOfStreamException e)
        {
            throw new InvalidDataException($"it is cut off in or after {last}", e);
        }
    }

    private static string Clean(string name) => name.StartsWith("./", StringComparison.Ordinal) ? name[2..] : name.TrimStart('/');
}
