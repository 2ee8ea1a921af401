using System.Text.Json.Nodes;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Images;
using Kapell.Node.Runtime;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Development;

public sealed class ImportOrderTests : IDisposable
{
    private const string App = "docker.io/library/app:1";
    private readonly TestFolder _folder = new();
    private readonly ImageStore _shared, _own;
    private byte _archives;

    public ImportOrderTests()
    {
        _shared = new ImageStore(_folder.PathOf("shared"), Assert.Fail);
        _own = new ImageStore(_shared.Folder + "/", Assert.Fail) { OwnFolder = _folder.PathOf("own") };
    }

    public void Dispose() => _folder.Dispose();

    [Fact]
    public void The_last_import_has_the_tag_whatever_the_file_times_say()
    {
        string before = Copy(_shared);
        foreach (ImageStore target in new[] { _own, _own, _shared, _shared, _own, _shared })
        {
            string imported = Import(target, isForAllNodes: true);

            Assert.NotNull(_own.FindManifest("docker.io", "library/app", "1", out string served));
            Assert.Equal(imported, served);
            Assert.Equal([App], MissedWith(before));
            Assert.Empty(MissedWith(imported));
            before = imported;
        }
    }

    [Fact]
    public void A_starting_node_loads_imports_and_keeps_its_image_against_a_copied_archive()
    {
        Copy(_shared);
        Assert.Empty(MissedWith());
        Assert.Empty(MissedWith("sha256:other"));

        Import(_shared, isForAllNodes: false);
        Assert.Empty(MissedWith());
        Assert.Equal([App], MissedWith("sha256:other"));

        Import(_shared, isForAllNodes: true);
        Assert.Equal([App], MissedWith());

        _shared.Remove(App);
        Copy(_shared);
        Assert.Empty(MissedWith());
    }

    [Fact]
    public void An_import_whose_archive_is_gone_hides_no_other()
    {
        Copy(_shared);
        string own = Import(_own, isForAllNodes: true);
        Import(_shared, isForAllNodes: true);
        File.Delete(Path.Combine(_shared.Folder, $"{_archives}.tar"));

        Assert.Equal(own, _own.DigestOf(App));
    }

    [Fact]
    public async Task Images_whose_names_make_the_same_file_name_keep_an_archive_each()
    {
        string[] names = ["docker.io/my/a/b:1", "docker.io/my/a_b:1"];
        Copy(_own);
        Directory.CreateDirectory(_shared.Folder);
        using SavedImages saved =
            await SavedImages.OpenAsync(_folder.PathOf("own/1.tar"), _folder.Path, TestContext.Current.CancellationToken);
        foreach (string name in names.Concat(names))
        {
            saved.WriteTo(_shared.Folder, name);
            Assert.Equal([name], _shared.NamesIn(SavedImages.FileNameIn(_shared.Folder, [name])));
        }

        Assert.Equal(names, _shared.References.Order(StringComparer.Ordinal));
        Assert.Equal(2, Directory.GetFiles(_shared.Folder).Length);
    }

    private IEnumerable<string> MissedWith(params string[] digests) => NodeCatchUp.Missed(
        [.. digests.Select(static digest => new RuntimeImage("id", [App], [digest], IsInUse: false))], _own,
        new PushedImages(new ClusterLayout(_folder.Path), TimeProvider.System));

    private string Import(ImageStore target, bool isForAllNodes)
    {
        string digest = Copy(target);
        target.RecordImport(App, $"{_archives}.tar", isForAllNodes);
        return digest;
    }

    /// <summary>Writes an archive with new content, dated before all earlier ones, and returns its digest.</summary>
    private string Copy(ImageStore target)
    {
        string file = Path.Combine(Directory.CreateDirectory(target.OwnFolder ?? target.Folder).FullName, $"{++_archives}.tar");
        JsonObject image;
        using (LayoutWriter layout = new(file))
        {
            image = layout.Image(App, layout.Blob([_archives], "x"), []);
            layout.Complete([image]);
        }

        File.SetLastWriteTimeUtc(file, DateTime.UnixEpoch.AddYears(60 - _archives));
        return (string)image["digest"]!;
    }
}
