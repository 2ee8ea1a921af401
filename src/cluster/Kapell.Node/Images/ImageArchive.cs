using System.Formats.Tar;
using System.IO.Compression;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;

namespace Kapell.Node.Images;

/// <summary>
/// Writes one image as an OCI image layout in a tar file (image-spec v1.0, image-layout.md), which containerd, skopeo and the local
/// registry read. The output is reproducible: times, owners and order are fixed.
/// </summary>
internal static class ImageArchive
{
    /// <param name="reference">Full reference with tag: <c>docker.io/library/nginx:latest</c>.</param>
    /// <param name="config">The OCI runtime config (Entrypoint, Cmd, Env, ...).</param>
    /// <param name="layer">Entries of the one layer, in order.</param>
    public static void Write(string path, string reference, JsonObject config, IEnumerable<LayerEntry> layer)
    {
        (byte[] compressed, string diffId) = PackLayer(layer);
        using LayoutWriter layout = new(path);
        JsonObject layerDescriptor = layout.Blob(compressed, LayoutWriter.LayerType + "+gzip");
        JsonObject image = Config(config, diffId, "kapell images build");
        JsonObject descriptor = layout.Image(reference, layout.Blob(Encoding.UTF8.GetBytes(image.ToJsonString()), LayoutWriter.ConfigType),
            [layerDescriptor]);
        layout.Complete([descriptor]);
    }

    /// <summary>Builds the OCI image configuration for an image of one layer.</summary>
    /// <param name="config">The OCI runtime config.</param>
    /// <param name="diffId">Digest of the layer before it was compressed.</param>
    /// <param name="createdBy">The command for the image's history.</param>
    public static JsonObject Config(JsonObject config, string diffId, string createdBy) => new()
    {
        ["created"] = "1970-01-01T00:00:00Z",
        ["architecture"] = DebianPackages.OciArchitecture,
        ["os"] = "linux",
        ["config"] = config,
        ["rootfs"] = new JsonObject { ["type"] = "layers", ["diff_ids"] = new JsonArray(diffId) },
        ["history"] = new JsonArray(new JsonObject { ["created"] = "1970-01-01T00:00:00Z", ["created_by"] = createdBy }),
    };

    private static (byte[] Compressed, string DiffId) PackLayer(IEnumerable<LayerEntry> layer)
    {
        using MemoryStream plain = new();
        using (TarWriter tar = new(plain, TarEntryFormat.Ustar, leaveOpen: true))
        {
            foreach (LayerEntry entry in layer)
            {
                UstarTarEntry item = new(entry.Type, entry.Path)
                {
                    Mode = (UnixFileMode)entry.Mode, ModificationTime = DateTimeOffset.UnixEpoch,
                };
                if (entry.Type == TarEntryType.SymbolicLink)
                {
                    item.LinkName = entry.LinkTarget!;
                }
                else if (entry.Type == TarEntryType.RegularFile)
                {
                    item.DataStream = new MemoryStream(entry.Content!);
                }

                tar.WriteEntry(item);
            }
        }

        byte[] bytes = plain.ToArray();
        using MemoryStream packed = new();
        using (GZipStream gzip = new(packed, CompressionLevel.Optimal, leaveOpen: true))
        {
            gzip.Write(bytes);
        }

        return (packed.ToArray(), "sha256:" + Convert.ToHexStringLower(SHA256.HashData(bytes)));
    }
}

/// <summary>One file, directory or link of an image's layer.</summary>
internal sealed record LayerEntry(TarEntryType Type, string Path, int Mode, byte[]? Content = null, string? LinkTarget = null)
{
    public static LayerEntry Directory(string path, int mode = 0b111_101_101) => new(TarEntryType.Directory, path + "/", mode);

    public static LayerEntry File(string path, byte[] content, int mode = 0b110_100_100) =>
        new(TarEntryType.RegularFile, path, mode, content);

    public static LayerEntry Text(string path, string content) => File(path, Encoding.UTF8.GetBytes(content));

    public static LayerEntry Link(string path, string target) => new(TarEntryType.SymbolicLink, path, 0b111_111_111, null, target);
}
