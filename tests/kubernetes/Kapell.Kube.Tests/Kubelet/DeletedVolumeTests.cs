using System.Runtime.Versioning;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Usage;
using Kapell.Machinery;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

[SupportedOSPlatform("linux")]
public sealed class DeletedVolumeTests : IDisposable
{
    private const long GiB = 1 << 30;
    private readonly ScratchFolder _folder = new();
    private readonly FakeTimeProvider _time = new();
    private readonly List<string> _early = [];
    private readonly DeletedVolumes _deleted;
    private readonly DeletedVolumeSweeper _sweeper;
    private Func<FileSystemUsage> _disk = static () => new(AvailableBytes: 50 * GiB, CapacityBytes: 100 * GiB, 0, 0, 0);

    public DeletedVolumeTests()
    {
        _deleted = new DeletedVolumes(_folder.Path);
        _sweeper = new DeletedVolumeSweeper(_deleted, _ => _disk(), _time, new TestLog()) { OnErasedEarly = _early.Add };
    }

    private string[] Kept => [.. _deleted.List().Select(static deleted => deleted.Volume)];

    [Fact]
    public void The_files_stay_for_their_time_and_leave_no_folder()
    {
        Delete("pvc-a", "rows");
        Pass(DeletedVolumes.UsualKeep);
        Assert.Equal(["pvc-a"], Kept);

        Assert.Null(Pass(DeletedVolumeSweeper.Grace));
        Assert.Empty(Directory.GetFileSystemEntries(_folder.Path));
    }

    [Fact]
    public void The_last_deletion_comes_back_even_if_the_clock_was_set_back_before_it()
    {
        Delete("pvc-a", "first");
        _folder.Write("pvc-a/file", "second");
        Assert.True(_deleted.TryKeep("pvc-a", "", _time.GetUtcNow() - TimeSpan.FromDays(400)));
        Directory.CreateDirectory(_folder["pvc-a"]);
        Assert.False(_deleted.TryKeep("pvc-a", "", _time.GetUtcNow()));
        Directory.Delete(_folder["pvc-a"]);

        Assert.True(_deleted.TryTakeBack("pvc-a", WantedDeletion.Last));
        Assert.Equal("second", File.ReadAllText(_folder["pvc-a/file"]));
        Assert.ThrowsAny<IOException>(() => _deleted.TryTakeBack("pvc-a", WantedDeletion.Last));
        Assert.Equal("second", File.ReadAllText(_folder["pvc-a/file"]));
    }

    [Theory]
    [InlineData(1100, 1000, 9 << 20, 1)]
    [InlineData(1100, 1000, 100, 2)] // erasing would make no room
    [InlineData(900, 1000, 100, 1)]
    [InlineData(5000, 10, 100, 1)]
    public void A_short_disk_loses_the_oldest_and_no_more_than_it_needs(long freeMiB, long freeInodes, int bytes, int kept)
    {
        Delete("pvc-b", new string('x', bytes));
        Delete("pvc-a", "newer");
        _disk = () => Kept.Length == 2 ? new(freeMiB << 20, 8 * GiB, 0, freeInodes, 1000) : new(2 * GiB, 8 * GiB, 0, 1000, 1000);

        Assert.Equal(TimeSpan.FromSeconds(1), Pass(TimeSpan.Zero));
        Assert.Equal((kept, "pvc-a"), (Kept.Length, Kept[^1]));
    }

    [Fact]
    public void A_tiny_volume_outlasts_a_newer_one_whose_erasure_makes_the_room()
    {
        Delete("pvc-a", "older");
        Delete("pvc-b", new string('x', 9 << 20));
        _disk = () => new(Kept.Contains("pvc-b") ? GiB / 2 : 2 * GiB, 8 * GiB, 0, 0, 0);

        Pass(TimeSpan.Zero);
        Assert.Equal(["pvc-a"], Kept);
        Assert.Equal(["pvc-b"], _early);
    }

    [Fact]
    public void A_second_undo_takes_the_files_of_the_original_claim()
    {
        string original = $"{Guid.NewGuid()}";
        Delete("pvc-a", "all rows", original);
        Delete("pvc-a", "the backup's rows", $"{Guid.NewGuid()}");

        Assert.True(_deleted.TryTakeBack("pvc-a", new(original, IsExact: false)));
        Assert.Equal("all rows", File.ReadAllText(_folder["pvc-a/file"]));
    }

    [Fact]
    public void Neither_an_empty_folder_nor_that_of_another_claim_stands_in_for_a_backup()
    {
        WantedDeletion wanted = WantedDeletion.Parse(new WantedDeletion($"{Guid.NewGuid()}", IsExact: true).ToHeader());
        Directory.CreateDirectory(_folder["pvc-a"]);
        Assert.True(_deleted.TryKeep("pvc-a", wanted.Claim, DateTimeOffset.MaxValue));
        Delete("pvc-a", "stale rows", $"{Guid.NewGuid()}");
        Assert.False(_deleted.TryTakeBack("pvc-a", wanted));

        Delete("pvc-a", "all rows", wanted.Claim);
        Assert.True(_deleted.TryTakeBack("pvc-a", wanted));
        Assert.Equal("all rows", File.ReadAllText(_folder["pvc-a/file"]));
    }

    [Theory]
    [InlineData(-1, "00000000-0000-0000-0000-000000000002", true)] // deleted, undone, and deleted again
    [InlineData(1, "00000000-0000-0000-0000-000000000002", false)] // the volume came from a backup after that deletion
    [InlineData(-1, "", false)] // a stale copy
    public void A_restored_cluster_finds_a_later_claims_deletion_of_its_volume(int createdInHours, string claim, bool isFound)
    {
        Delete("pvc-a", "all rows", claim);
        KubeObject volume = YamlObject.Of($$"""
            metadata: {name: pvc-a, creationTimestamp: '{{KubeTime.Format(DateTimeOffset.UtcNow.AddHours(createdInHours))}}'}
            spec: {claimRef: {uid: '00000000-0000-0000-0000-000000000001'} }
            status: {phase: Bound}
            """);

        Assert.Equal(isFound, _deleted.FindUndone(volume) is { } wanted && _deleted.TryTakeBack("pvc-a", wanted));
    }

    [Fact]
    public void A_volume_that_has_moved_since_its_deletion_does_not_get_that_folder()
    {
        const string Claim = "00000000-0000-0000-0000-000000000001";
        Delete("pvc-a", "older rows", Claim);

        Assert.Null(_deleted.FindUndone(YamlObject.Of($$"""
            metadata: {name: pvc-a, annotations: { {{VolumeHold.MovedFrom}}: 'one {{KubeTime.Format(DateTimeOffset.UtcNow.AddHours(1))}}'} }
            spec: {claimRef: {uid: '{{Claim}}'} }
            status: {phase: Bound}
            """)));
    }

    [Fact]
    public void An_interrupted_erasure_is_finished_and_never_taken_back_and_foreign_files_stay()
    {
        string part = _folder.Write($"{DeletedVolumes.FolderName}/old-a.1.99999999999.none/file", "a part");
        string foreign = _folder.Write($"{DeletedVolumes.FolderName}/photos.1.1.none/file", "not ours");
        Assert.False(_deleted.TryTakeBack("pvc-a", WantedDeletion.Last));

        Assert.Null(Pass(TimeSpan.Zero));
        Assert.Equal((false, true), (File.Exists(part), File.Exists(foreign)));
    }

    public void Dispose()
    {
        _sweeper.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public void Room_that_the_disk_counts_late_costs_no_folder()
    {
        long free = GiB / 2;
        using DeletedVolumeSweeper sweeper = new(_deleted, _ => new(free, 100 * GiB, 0, 0, 0), _time, new TestLog())
        {
            Settle = () => free = 50 * GiB,
        };
        Delete("pvc-a", "rows");

        sweeper.Sweep(TestContext.Current.CancellationToken);

        Assert.Equal(["pvc-a"], Kept);
    }

    [Fact]
    public void A_survey_tells_the_inodes_that_are_left_before_an_erasure()
    {
        Delete("pvc-a", "rows");
        List<KeptFolder> survey = DeletedVolumeSweeper.Survey(_deleted, static _ => new(GiB, GiB, 0, InodesFree: 130, Inodes: 800));
        Assert.Equal(30, KeptFolder.Parse(Assert.Single(survey).ToLine()).SpareInodes);
    }

    [Fact]
    public void The_temporary_files_of_a_restore_cost_no_folder_until_the_disk_is_full()
    {
        DeletedVolumes deleted = new(_folder["volumes"]);
        using DeletedVolumeSweeper sweeper = new(deleted, _ => _disk(), _time, new TestLog());
        _folder.Write("volumes/pvc-a/file", "rows");
        _folder.Write($"{DeletedVolumes.Scratch}/store", "objects");
        Assert.True(deleted.TryKeep("pvc-a", "", DateTimeOffset.MaxValue));

        _disk = static () => new(AvailableBytes: GiB / 2, CapacityBytes: 100 * GiB, 0, 0, 0);
        sweeper.Sweep(TestContext.Current.CancellationToken);
        Assert.Single(deleted.List());

        _disk = static () => new(AvailableBytes: GiB / 8, CapacityBytes: 100 * GiB, 0, 0, 0);
        sweeper.Sweep(TestContext.Current.CancellationToken);
        Assert.Empty(deleted.List());
    }

    [Theory]
    [InlineData(17, true)]
    [InlineData(15, false)]
    public void A_running_copy_costs_no_folder_until_disk_pressure_is_near(int percentFree, bool isKept)
    {
        Delete("pvc-a", new string('a', 9 << 20));
        _disk = () => new(AvailableBytes: 8 * GiB * percentFree / 100, CapacityBytes: 8 * GiB, 0, 0, 0);
        using (RoomLoan.Take(_folder.Path))
        {
            Pass(TimeSpan.Zero);
            Assert.Equal(isKept, Kept.Length == 1);
        }

        Pass(TimeSpan.Zero);
        Assert.Empty(Kept);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public void A_survey_foretells_at_which_byte_a_folder_is_erased(int place)
    {
        const long Capacity = 8 * GiB;
        Delete("pvc-tiny", "rows");
        Delete("pvc-old", new string('a', 9 << 20));
        Delete("pvc-new", new string('b', 10 << 20));
        _disk = static () => new(AvailableBytes: 3 * GiB, Capacity, 0, 0, 0);
        KeptFolder[] survey = [.. DeletedVolumeSweeper.Survey(_deleted, _ => _disk()).Select(static f => KeptFolder.Parse(f.ToLine()))];
        Assert.Equal(["pvc-old", "pvc-new", "pvc-tiny"], survey.Select(static folder => folder.Deleted.Volume));

        long written = survey[place].Room;
        _disk = () => new((3 * GiB) - written + survey.Where(f => !Kept.Contains(f.Deleted.Volume)).Sum(f => f.Bytes), Capacity, 0, 0, 0);
        Pass(TimeSpan.Zero);
        Assert.Contains(survey[place].Deleted.Volume, Kept);

        written++;
        Pass(TimeSpan.Zero);
        Assert.DoesNotContain(survey[place].Deleted.Volume, Kept);
    }

    private void Delete(string volume, string text, string claim = "")
    {
        _folder.Write($"{volume}/file", text);
        Assert.True(_deleted.TryKeep(volume, claim, _time.GetUtcNow() + DeletedVolumes.UsualKeep));
    }

    private TimeSpan? Pass(TimeSpan time)
    {
        _time.Advance(time);
        return _sweeper.Sweep(TestContext.Current.CancellationToken);
    }
}
