using Kapell.Cluster.Restic;
using Kapell.Kubelet.Trees;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>One file of a repository cannot be read for a while. That must cost no other file. restic judges the result.</summary>
public sealed class RepositoryDamageTests : IDisposable
{
    private const string Password = "password";
    private readonly TestFolder _folder = new();
    private readonly Random _random = new(1);
    private DateTimeOffset _now = DateTimeOffset.UtcNow;

    private static CancellationToken None => TestContext.Current.CancellationToken;

    private string Root => _folder.PathOf("repository");

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData(Repository.Packs)]
    [InlineData(Repository.Snapshots)]
    public async Task A_copy_is_whole_again_when_its_damaged_tree_or_snapshot_can_be_read_again(string kind)
    {
        Programs.Require("restic");
        (Snapshot first, byte[] photo) = BackUpAnotherPhoto();
        string damaged = kind == Repository.Packs ? PackOf(first.Tree) : $"{first.Id}";
        BackUpAnotherPhoto();
        FlipBit(damaged);
        for (int days = 0; days < 3; days++)
        {
            KeepOnly(BackUpAnotherPhoto().Snapshot, first);
        }

        Assert.Equal(4, PhotosInRepository()); // the three that the first prune has found, and the newest
        FlipBit(damaged);
        KeepOnly(BackUpAnotherPhoto().Snapshot, first);

        await ResticAsync("check", "--read-data");
        await ResticAsync("restore", $"{first.Id}", "--target", _folder.PathOf("restored"));
        Assert.Equal(photo, await File.ReadAllBytesAsync(_folder.PathOf("restored/a/photo"), None));
        Assert.Equal(2, PhotosInRepository());
    }

    [Fact]
    public void A_snapshot_that_stays_damaged_takes_room_for_a_week()
    {
        FlipBit($"{BackUpAnotherPhoto().Snapshot.Id}");
        for (int days = 0; days < 10; days++)
        {
            KeepOnly(BackUpAnotherPhoto().Snapshot);
        }

        Assert.Equal(1, PhotosInRepository());
        Assert.Empty(Directory.GetFiles(Path.Combine(Root, "damaged"), "*", SearchOption.AllDirectories));
    }

    private Task<string> ResticAsync(params string[] arguments) =>
        TestProcess.RunAsync("env", [$"RESTIC_PASSWORD={Password}", "restic", "--no-cache", "--repo", Root, .. arguments]);

    private int PhotosInRepository() =>
        new DirectoryInfo(Path.Combine(Root, Repository.Packs)).GetFiles("*", SearchOption.AllDirectories).Count(f => f.Length > 100_000);

    private string PackOf(BlobId tree)
    {
        using Repository repository = new(Root, Password);
        using BlobIndex index = new(repository, repository.Scratch);
        index.Refresh(None);
        return $"{index.Find(new BlobKey(tree, IsTree: true))!.Value.Pack}";
    }

    private void FlipBit(string name)
    {
        string path = Directory.GetFiles(Root, name, SearchOption.AllDirectories).Single(static file => !file.Contains("/holds/"));
        byte[] content = File.ReadAllBytes(path);
        content[20] ^= 1;
        File.WriteAllBytes(path, content);
    }

    /// <summary>Replaces the volume's only file, and takes the next day's snapshot.</summary>
    private (Snapshot Snapshot, byte[] Photo) BackUpAnotherPhoto()
    {
        byte[] photo = new byte[300_000];
        _random.NextBytes(photo);
        File.WriteAllBytes(Path.Combine(Directory.CreateDirectory(_folder.PathOf("volumes/a")).FullName, "photo"), photo);
        _now += TimeSpan.FromDays(1);
        using RepositoryWriter writer = new(Root, Password, _now);
        writer.Scrub(static _ => true, None);
        using SnapshotWriter copy = writer.BeginCopy([], None);
        BlobId tree = copy.Write(TreeWalker.Read(_folder.PathOf("volumes"), "a").Prepend(new VolumePart("a")))["a"];
        return (new Snapshot(writer.AddSnapshot(tree, "/a", "one", [], _now), tree, [], "a", _now), photo);
    }

    private void KeepOnly(params Snapshot[] kept)
    {
        using RepositoryWriter writer = new(Root, Password, _now);
        ILookup<bool, Snapshot> byFate = writer.ReadSnapshots().ToLookup(snapshot => kept.Any(k => k.Id == snapshot.Id));
        byFate[false].ToList().ForEach(writer.Forget);
        writer.Prune(byFate[true].Select(static snapshot => snapshot.Tree), None);
    }
}
