using System.Formats.Tar;
using System.IO.Compression;
using System.Text;
using Kapell.Node.Images;
using Xunit;

namespace Kapell.Kube.Tests.Images;

public sealed class SavedImagesTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("kapell-images-").FullName;

    private string Served => Directory.CreateDirectory(Path.Combine(_folder, "served")).FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Theory]
    [InlineData(false)]
    [InlineData(true)] // docker save | gzip
    public async Task What_docker_saved_is_served_under_all_its_names(bool isPacked)
    {
        string file = Saved(isPacked,
            """[{"Config":"c.json","RepoTags":["my/app:1","my/app:latest"],"Layers":["a/layer.tar","b/layer.tar"]}]""");
        Assert.Equal(["docker.io/my/app:1", "docker.io/my/app:latest"], await ImportAsync(file, ""));
        ImageStore images = new(Served, Assert.Fail);
        Assert.Equal(["docker.io/my/app:1", "docker.io/my/app:latest"], images.References.Order(StringComparer.Ordinal));
        BlobPlace manifest = images.FindManifest("docker.io", "my/app", "1", out _)!;
        using Stream stream = ImageStore.Open(manifest);
        byte[] text = new byte[manifest.Bytes];
        stream.ReadExactly(text);
        string layer = "sha256:" + Convert.ToHexStringLower(System.Security.Cryptography.SHA256.HashData("layer"u8));
        Assert.Equal(2, Encoding.UTF8.GetString(text).Split(layer).Length - 1); // the second layer is a link to the first
        Assert.Equal(5, images.FindBlob(layer)!.Bytes);
    }

    [Fact]
    public async Task An_archive_that_kapell_wrote_can_be_imported_under_another_name()
    {
        string file = Path.Combine(_folder, "own.tar");
        ImageArchive.Write(file, "docker.io/library/one:1", [], [LayerEntry.Text("a", "b")]);
        Assert.Equal(["registry.example/two:2"], await ImportAsync(file, "registry.example/two:2"));
        Assert.NotNull(new ImageStore(Served, Assert.Fail).FindManifest("registry.example", "two", "2", out _));
    }

    [Fact]
    public async Task An_archive_with_both_lists_keeps_the_digest_of_its_index()
    {
        string file = Path.Combine(_folder, "both.tar"), digest;
        using (LayoutWriter layout = new(file) { IsForDocker = true })
        {
            System.Text.Json.Nodes.JsonObject image = layout.Image("docker.io/my/app:1", layout.Blob("{}"u8.ToArray(), "other/config"), []);
            digest = (string)image["digest"]!;
            layout.Complete([image]);
        }

        await ImportAsync(file, "");
        new ImageStore(Served, Assert.Fail).FindManifest("docker.io", "my/app", "1", out string served);
        Assert.Equal(digest, served);
    }

    [Fact]
    public async Task An_image_without_name_needs_one()
    {
        string file = Saved(false, """[{"Config":"c.json","RepoTags":null,"Layers":["a/layer.tar"]}]""");
        InvalidDataException refused = await Assert.ThrowsAsync<InvalidDataException>(() => ImportAsync(file, ""));
        Assert.Contains("--as", refused.Message, StringComparison.Ordinal);
        Assert.Empty(Directory.GetFiles(Served));
        Assert.Equal(["docker.io/library/app:latest"], await ImportAsync(file, "app"));
    }

    [Fact]
    public async Task What_zstd_has_packed_is_imported_unless_it_is_cut_off()
    {
        TestKit.Programs.Require("zstd");
        string plain = Saved(isPacked: false, """[{"Config":"c.json","RepoTags":["my/app:1"],"Layers":["a/layer.tar"]}]""");
        await TestKit.TestProcess.RunAsync("zstd", "-q", plain);
        Assert.Equal(["docker.io/my/app:1"], await ImportAsync(plain + ".zst", ""));
        File.WriteAllBytes(plain, File.ReadAllBytes(plain + ".zst")[..^9]);
        InvalidDataException refused = await Assert.ThrowsAsync<InvalidDataException>(() => ImportAsync(plain, ""));
        Assert.Contains("damaged or cut off", refused.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(new byte[] { 0x1f, 0x8b, 8, 0 }, "+gzip")]
    [InlineData(new byte[] { 0x28, 0xb5, 0x2f, 0xfd, 0 }, "+zstd")]
    [InlineData(new byte[] { 0x28, 0xb5 }, "")]
    [InlineData(new byte[0], "")]
    public void A_layer_gets_the_type_of_its_content(byte[] layer, string packed)
    {
        using MemoryStream content = new(layer);
        Assert.Equal("application/vnd.oci.image.layer.v1.tar" + packed, LayoutWriter.LayerTypeOf(content));
        Assert.Equal(0, content.Position);
    }

    [Theory]
    [InlineData("text")]
    [InlineData("")]
    public async Task Another_file_is_refused_by_name(string content)
    {
        string file = Path.Combine(_folder, "notes.txt");
        await File.WriteAllTextAsync(file, content, TestContext.Current.CancellationToken);
        Assert.Contains("notes.txt is no archive of images",
            (await Assert.ThrowsAsync<InvalidDataException>(() => ImportAsync(file, ""))).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_damaged_layer_is_named()
    {
        string file = Saved(false, """[{"Config":"c.json","RepoTags":["a:1"],"Layers":["a/layer.tar"]}]""",
            """{"rootfs":{"diff_ids":["sha256:00"]}}""");
        Assert.StartsWith("a/layer.tar is damaged: its content has the digest sha256:",
            (await Assert.ThrowsAsync<InvalidDataException>(() => ImportAsync(file, ""))).Message, StringComparison.Ordinal);
        Assert.Empty(Directory.GetFiles(Served));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task An_archive_that_is_cut_off_names_itself_and_the_place(bool isPacked)
    {
        string file = Saved(isPacked, "[]", new string(' ', 100_000) + Guid.NewGuid());
        await using (FileStream cut = File.OpenWrite(file))
        {
            cut.SetLength(isPacked ? cut.Length / 2 : 50_000);
        }

        string why = (await Assert.ThrowsAsync<InvalidDataException>(() => ImportAsync(file, ""))).Message;
        Assert.StartsWith(file, why, StringComparison.Ordinal);
        Assert.Contains("cut off", why, StringComparison.Ordinal);
    }

    private async Task<IReadOnlyList<string>> ImportAsync(string file, string name)
    {
        using SavedImages saved = await SavedImages.OpenAsync(file, _folder, TestContext.Current.CancellationToken);
        return saved.WriteTo(Served, name);
    }

    private string Saved(bool isPacked, string manifest, string config = "{}")
    {
        string path = Path.Combine(_folder, "saved.tar");
        using Stream file = isPacked ? new GZipStream(File.Create(path), CompressionLevel.Fastest) : File.Create(path);
        using TarWriter tar = new(file);
        Add("a/layer.tar", "layer");
        tar.WriteEntry(new PaxTarEntry(TarEntryType.SymbolicLink, "b/layer.tar") { LinkName = "../a/layer.tar" });
        Add("c.json", config);
        Add("manifest.json", manifest);
        return path;

        void Add(string name, string content) =>
            tar.WriteEntry(new PaxTarEntry(TarEntryType.RegularFile,
                name) { DataStream = new MemoryStream(Encoding.UTF8.GetBytes(content)) });
    }
}
