using System.Formats.Tar;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Storage;

namespace Kapell.Node.Images;

/// <summary>
/// Writes an OCI image layout (image-spec v1.0, image-layout.md) into one tar file. The file appears when it is complete.
/// </summary>
internal sealed class LayoutWriter : IDisposable
{
    public const string ManifestType = "application/vnd.oci.image.manifest.v1+json";
    public const string ConfigType = "application/vnd.oci.image.config.v1+json";
    public const string LayerType = "application/vnd.oci.image.layer.v1.tar";
    private readonly FileDraft _draft;
    private readonly TarWriter _tar;
    private readonly HashSet<string> _written = new(StringComparer.Ordinal);
    private readonly JsonArray _forDocker = [];
    private bool _complete;

    public LayoutWriter(string path)
    {
        _draft = new FileDraft(path, DurableFile.Public);
        _tar = new TarWriter(_draft.Stream, TarEntryFormat.Ustar);
        Add("oci-layout", new MemoryStream("{\"imageLayoutVersion\":\"1.0.0\"}"u8.ToArray()));
    }

    /// <summary>
    /// True to add <c>manifest.json</c>, without which <c>docker load</c> reads no archive unless it uses containerd's store.
    /// </summary>
    public bool IsForDocker { get; init; }

    /// <returns>The blob's descriptor.</returns>
    public JsonObject Blob(byte[] content, string mediaType)
    {
        using MemoryStream stream = new(content);
        return Blob(stream, mediaType);
    }

    /// <param name="content">A seekable stream, which is read twice.</param>
    /// <param name="mediaType">The content's media type.</param>
    public JsonObject Blob(Stream content, string mediaType)
    {
        string digest = Convert.ToHexStringLower(SHA256.HashData(content));
        content.Position = 0;
        if (_written.Add(digest))
        {
            Add("blobs/sha256/" + digest, content);
        }

        return new JsonObject { ["mediaType"] = mediaType, ["digest"] = "sha256:" + digest, ["size"] = content.Length };
    }

    /// <summary>Writes the manifest of a configuration and its layers, and returns its descriptor with the image's name.</summary>
    public JsonObject Image(string reference, JsonObject config, IEnumerable<JsonObject> layers)
    {
        JsonObject manifest = new()
        {
            ["schemaVersion"] = 2, ["mediaType"] = ManifestType, ["config"] = config, ["layers"] = new JsonArray([.. layers]),
        };
        static JsonNode PathOf(JsonNode? blob) => "blobs/" + blob!["digest"]!.ToString().Replace(':', '/');
        _forDocker.Add((JsonNode)new JsonObject
        {
            ["Config"] = PathOf(config), ["RepoTags"] = new JsonArray(reference),
            ["Layers"] = new JsonArray([.. manifest["layers"]!.AsArray().Select(PathOf)]),
        });
        return Named(Blob(Encoding.UTF8.GetBytes(manifest.ToJsonString()), ManifestType), reference);
    }

    /// <summary>
    /// Detects a layer's media type from its magic bytes. Runtimes trust the declared type, and fail to unpack a mislabelled layer.
    /// </summary>
    public static string LayerTypeOf(Stream layer)
    {
        Span<byte> first = stackalloc byte[4];
        int read = layer.ReadAtLeast(first, first.Length, throwOnEndOfStream: false);
        layer.Position = 0;
        return LayerType + (first[..read] is [0x1f, 0x8b, ..] ? "+gzip" : first[..read] is [0x28, 0xb5, 0x2f, 0xfd] ? "+zstd" : "");
    }

    public static JsonObject Named(JsonObject descriptor, string reference)
    {
        descriptor["annotations"] = new JsonObject
        {
            ["io.containerd.image.name"] = reference,
            ["org.opencontainers.image.ref.name"] = reference[(reference.LastIndexOf(':') + 1)..],
        };
        return descriptor;
    }

    /// <summary>Writes <c>index.json</c>, which completes the layout.</summary>
    public void Complete(IEnumerable<JsonObject> manifests)
    {
        JsonObject index = new() { ["schemaVersion"] = 2, ["manifests"] = new JsonArray([.. manifests]) };
        Add("index.json", new MemoryStream(Encoding.UTF8.GetBytes(index.ToJsonString())));
        if (IsForDocker)
        {
            Add("manifest.json", new MemoryStream(Encoding.UTF8.GetBytes(_forDocker.ToJsonString())));
        }

        _complete = true;
    }

    public void Dispose()
    {
        using FileDraft draft = _draft;
        _tar.Dispose();
        if (_complete)
        {
            draft.Commit();
        }
    }

    private void Add(string name, Stream content) =>
        _tar.WriteEntry(new UstarTarEntry(TarEntryType.RegularFile, name) { ModificationTime = DateTimeOffset.UnixEpoch,
            DataStream = content });
}
