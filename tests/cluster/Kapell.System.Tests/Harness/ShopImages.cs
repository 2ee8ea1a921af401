using System.Formats.Tar;
using System.IO.Compression;
using System.Security.Cryptography;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>
/// Slim, uncompressed copies of the images of <c>examples/shop</c>, for tests that pull them again and again. Three quarters of
/// PostgreSQL's 400 MB and 10,000 files are never opened. <c>tests/system/shop</c> runs the whole images.
/// </summary>
internal static partial class ShopImages
{
    private static readonly string[] Archives = ["docker.io_shop_db_1.tar", "docker.io_shop_web_1.tar"];
    private static readonly Lazy<Task<string>> Folder = new(FillAsync);

    /// <summary>Returns a folder with <c>shop/db:1</c>, <c>shop/web:1</c> and the images that every lab needs.</summary>
    public static Task<string> FolderAsync() => Folder.Value;

    private static async Task<string> FillAsync()
    {
        if (!Archives.All(static archive => File.Exists(Path.Combine(Programs.ImagesFolder, archive))))
        {
            // The scripts' function leaves a stamp, which saves those scripts a second build.
            const string Build = """. tests/system/checks.sh; kapell=$KAPELL_PROGRAM; shop_images "$1"; echo done""";
            await new Script("done", "bash", "-c", Build, "bash", Programs.ImagesFolder).RunAsync();
        }

        string folder = Directory.CreateDirectory(Checkout.PathOf("artifacts/shop-images")).FullName;
        foreach (string archive in (string[])["pause.tar", "busybox.tar", "nginx.tar"])
        {
            File.Copy(Path.Combine(Programs.ImagesFolder, archive), Path.Combine(folder, archive), overwrite: true);
        }

        foreach (string archive in Archives)
        {
            (string whole, string slim) = (Path.Combine(Programs.ImagesFolder, archive), Path.Combine(folder, archive));
            if (File.GetLastWriteTimeUtc(slim) < File.GetLastWriteTimeUtc(whole))
            {
                string unfinished = $"{slim}.{Guid.NewGuid()}";
                await Task.Factory.StartNew(() => WriteSlim(whole, unfinished), TaskCreationOptions.LongRunning);
                File.Move(unfinished, slim, overwrite: true);
            }
        }

        return folder;
    }

    /// <summary>Replaces the one layer of an OCI image layout, and the digests that lead to it.</summary>
    private static void WriteSlim(string source, string target)
    {
        using TestFolder work = new();
        string layout = Directory.CreateDirectory(work.PathOf("layout")).FullName;
        string BlobOf(JsonNode descriptor) => $"{layout}/blobs/{descriptor["digest"]!.ToString().Replace(':', '/')}";
        JsonNode Read(string file) => JsonNode.Parse(File.ReadAllText(file))!;
        void Replace(JsonNode descriptor, Action<string> write)
        {
            write(work.PathOf("blob"));
            File.Delete(BlobOf(descriptor));
            using FileStream blob = File.OpenRead(work.PathOf("blob"));
            descriptor["digest"] = "sha256:" + Convert.ToHexStringLower(SHA256.HashData(blob));
            descriptor["size"] = blob.Length;
            File.Move(blob.Name, BlobOf(descriptor));
        }

        TarFile.ExtractToDirectory(source, layout, overwriteFiles: false);
        JsonNode index = Read($"{layout}/index.json");
        JsonNode manifest = Read(BlobOf(index["manifests"]![0]!));
        JsonNode config = Read(BlobOf(manifest["config"]!));
        JsonNode layer = Assert.Single(manifest["layers"]!.AsArray())!;

        Replace(layer, file => CopyUsedFiles(BlobOf(layer), file));
        layer["mediaType"] = "application/vnd.oci.image.layer.v1.tar";
        config["rootfs"]!["diff_ids"]![0] = layer["digest"]!.DeepClone();
        Replace(manifest["config"]!, file => File.WriteAllText(file, config.ToJsonString()));
        Replace(index["manifests"]![0]!, file => File.WriteAllText(file, manifest.ToJsonString()));
        File.WriteAllText($"{layout}/index.json", index.ToJsonString());
        File.Delete($"{layout}/manifest.json"); // Docker's index, which names the former digests
        TarFile.CreateFromDirectory(layout, target, includeBaseDirectory: false);
    }

    private static void CopyUsedFiles(string source, string target)
    {
        using TarReader reader = new(new GZipStream(File.OpenRead(source), CompressionMode.Decompress));
        using TarWriter writer = new(File.Create(target));
        while (reader.GetNextEntry() is { } entry)
        {
            if (!Unused().IsMatch(entry.Name))
            {
                writer.WriteEntry(entry);
            }
        }
    }

    [GeneratedRegex(@"/(libLLVM|libz3|llvmjit|bitcode|gconv|(lib)?perl)|/usr/share/(doc|i18n|zoneinfo)/.|/var/lib/(dpkg|postgresql)/.")]
    private static partial Regex Unused();
}
