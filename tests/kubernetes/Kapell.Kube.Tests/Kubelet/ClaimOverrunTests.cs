using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using Kapell.Core.Volumes;
using Kapell.Kubelet;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Usage;
using Kapell.Kubelet.Volumes;
using Kapell.Machinery;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

[SupportedOSPlatform("linux")]
public sealed class ClaimOverrunTests : IDisposable
{
    private const long MiB = 1 << 20;
    private readonly ScratchFolder _folder = new();
    private readonly FakeTimeProvider _time = new();
    private readonly ClaimOverruns _overruns;
    private FileSystemUsage _disk = new(AvailableBytes: 1000 * MiB, CapacityBytes: 1500 * MiB, 0, 0, 0);
    private string? _onOwnDisk;

    public ClaimOverrunTests()
    {
        _overruns = Start();
        _overruns.Add("within", Volume("large", claimed: "20Mi", usedMiB: 12), hasStarted: false);
        _overruns.Add("beyond", Volume("small", claimed: "1Mi", usedMiB: 4), hasStarted: false);
        _overruns.Add("furthest", Volume("runaway", claimed: "2Mi", usedMiB: 8), hasStarted: false);
    }

    [Theory]
    [InlineData(1000, "runaway", 4, 0, null)]
    [InlineData(100, "runaway", 4, 0, null)] // the room is more than its excess
    [InlineData(6, "runaway", 4, 0, "furthest")]
    [InlineData(6, "small", 4, 0, "beyond")]
    [InlineData(6, "large", 4, 0, null)] // within its claim
    [InlineData(6, "runaway", 0, 4, null)]
    [InlineData(6, "runaway", 1, 4, null)]
    public void Only_the_pod_whose_volume_fills_the_disk_is_stopped(int free, string claim, int grown, int byOthers, string? stopped)
    {
        _disk = _disk with { AvailableBytes = free * MiB };
        Assert.Null(Find());
        Take(byOthers);
        Grow(claim, grown);
        Assert.Equal(stopped, Find()?.PodUids.Single());
    }

    [Theory]
    [InlineData(30, 60, false)]
    [InlineData(19, 60, true)]
    [InlineData(22, 1, true)] // It would reach the last room before it is stopped.
    public void A_volume_within_its_claim_is_stopped_only_for_the_last_room(int free, int seconds, bool isStopped)
    {
        ClaimOverruns overruns = Start(lastRoom: 16 * MiB);
        KubeObject volume = Volume("huge", claimed: "1Ti", usedMiB: 1);
        HashSet<string> pods = ["db"];
        overruns.Add("db", volume, hasStarted: false);
        _disk = _disk with { AvailableBytes = free * MiB };
        Assert.Empty(overruns.Find(pods));
        _time.Advance(TimeSpan.FromSeconds(seconds));
        Grow("huge", 5);

        Assert.Equal(isStopped, overruns.Find(pods).Count == 1);
        Assert.Equal(isStopped, Record.Exception(() => overruns.Add("next", volume, hasStarted: false)) is VolumeException);
        _disk = _disk with { AvailableBytes = 40 * MiB };
        overruns.Add("next", volume, hasStarted: false);
    }

    [Theory]
    [InlineData(6, 0, 6)]
    [InlineData(1, 0, 1)]
    [InlineData(2, 9, 0)]
    public void Volumes_that_take_the_last_room_together_are_stopped_but_not_a_slow_one(int runaways, int byOthers, int stopped)
    {
        LastRoomWatch watch = new(lastRoom: 128 * MiB);
        (long available, string[] found) = (500 * MiB, []);
        for (int second = 0; found.Length == 0 && available > 64 * MiB; second++)
        {
            Dictionary<string, long> sizes = Enumerable.Range(0, runaways).ToDictionary(static n => $"runaway-{n}", _ => second * MiB);
            sizes["slow"] = second * MiB / 10;
            found = watch.Find(sizes, available, TimeSpan.FromSeconds(second));
            available -= ((runaways + byOthers) * MiB) + (MiB / 10);
        }

        Assert.Equal(Enumerable.Range(0, stopped).Select(static n => $"runaway-{n}"), found);
        Assert.True(stopped == 0 || available / MiB is > 112 and < 160, $"{available / MiB} MiB are left");
    }

    [Theory]
    [InlineData(10)]
    [InlineData(40)]
    [InlineData(100)]
    public void A_pod_that_ignores_its_stop_signal_leaves_the_store_its_reserve(int mebibytesPerSecond)
    {
        // The kill comes after the shortest grace period, and a busy node's delay. Below 64 MiB the store refuses new objects.
        const int StopSeconds = 3, LooksPerSecond = 4;
        for (long start = 700 * MiB; start < 1000 * MiB; start += 7 * MiB)
        {
            LastRoomWatch watch = new(lastRoom: 128 * MiB);
            (long written, TimeSpan now) = (0, TimeSpan.Zero);
            while (written < start && watch.Find(new Dictionary<string, long> { ["rows"] = written }, start - written, now) is [])
            {
                written += mebibytesPerSecond * MiB / LooksPerSecond;
                now += TimeSpan.FromSeconds(1) / LooksPerSecond;
            }

            Assert.InRange(((start - written) / MiB) - (StopSeconds * mebibytesPerSecond), 64, 300);
        }
    }

    [Fact]
    public void A_volume_that_grows_after_others_have_taken_much_is_stopped_in_time()
    {
        _disk = _disk with { AvailableBytes = 400 * MiB };
        Assert.Null(Find());
        Take(394);
        Assert.Null(Find());
        _time.Advance(TimeSpan.FromSeconds(84));
        Grow("runaway", 4);
        Assert.InRange(Find()!.GraceSeconds, 9, 11);
    }

    [Fact]
    public void A_volume_that_uses_up_the_inodes_with_empty_files_is_stopped()
    {
        _disk = _disk with { Inodes = 1500, InodesFree = 100 };
        Assert.Null(Find());
        for (int file = 0; file < 60; file++)
        {
            _folder.Write($"pvc-small/{file}", "");
        }

        _disk = _disk with { InodesFree = 40 };
        ClaimOverrun overrun = Find()!;
        Assert.Equal(["beyond"], overrun.PodUids);
        Assert.Contains("holds 61 files", overrun.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void On_a_large_disk_a_volume_is_stopped_before_the_node_refuses_pods()
    {
        _disk = new FileSystemUsage(AvailableBytes: 90L << 30, CapacityBytes: 100L << 30, 0, 0, 0) with { Inodes = 1500, InodesFree = 290 };
        Assert.Null(Find());
        for (int file = 0; file < 300; file++)
        {
            _folder.Write($"pvc-small/{file}", "");
        }

        _disk = _disk with { InodesFree = 250 };
        Assert.Equal("beyond", Find()?.PodUids.Single());
    }

    [Fact]
    public void A_volume_whose_walk_is_slow_is_measured_again_when_the_room_shrinks()
    {
        _time.AutoAdvanceAmount = TimeSpan.FromSeconds(2);
        _disk = _disk with { AvailableBytes = 6 * MiB };
        Assert.Null(Find());
        Grow("runaway", 4);
        Assert.Equal("furthest", Find()?.PodUids.Single());
    }

    [Fact]
    public void A_volume_that_grows_slowly_keeps_running()
    {
        _disk = _disk with { AvailableBytes = 14 * MiB };
        for (int day = 0; day < 6; day++)
        {
            Assert.Null(Find());
            _time.Advance(TimeSpan.FromDays(1));
            Grow("runaway", 1);
        }
    }

    [Fact]
    public void Only_the_successor_of_a_stopped_pod_waits_until_the_claim_is_raised()
    {
        _disk = _disk with { AvailableBytes = 6 * MiB };
        Assert.Null(Find());
        Grow("runaway", 4);
        Assert.NotNull(Find());
        _overruns.Forget("furthest");
        _overruns.Add("idle", Volume("small", "1Mi", 4), hasStarted: false);
        VolumeException held = Assert.Throws<VolumeException>(() => _overruns.Add("next", Volume("runaway", "2Mi", 8), hasStarted: false));
        Assert.Throws<VolumeException>(() => Start().Add("after-a-restart", Volume("runaway", "2Mi", 8), hasStarted: false));
        Assert.Equal("ClaimExceeded", held.Reason);
        Assert.StartsWith("The claim shop/runaway of 2 MiB holds 12 MiB", held.Message, StringComparison.Ordinal);

        _overruns.Add("next", Volume("runaway", "20Mi", 8), hasStarted: false);
        Assert.Empty(_overruns.Find(new HashSet<string> { "next", "idle" }));
    }

    [Fact]
    public void A_volume_on_a_disk_of_its_own_is_left_alone()
    {
        (_disk, _onOwnDisk) = (_disk with { AvailableBytes = 6 * MiB }, _folder["pvc-runaway"]);
        Assert.Null(Find());
        Grow("runaway", 4);
        Assert.Null(Find());
    }

    [Theory]
    [InlineData("pvc-runaway/log", "furthest")]
    [InlineData("elsewhere/pvc-runaway/log", null)]
    public void A_deleted_file_that_is_still_open_counts_for_its_volume(string file, string? stopped)
    {
        _disk = _disk with { AvailableBytes = 6 * MiB };
        _folder.Write(file, "");
        using FileStream log = File.OpenWrite(_folder[file]);
        File.Delete(log.Name);
        Assert.Null(Find());

        log.Write(new byte[4 * MiB]);
        Take(4);

        Assert.Equal(stopped, Find()?.PodUids.Single());
    }

    [Fact]
    public void A_volume_that_cannot_be_measured_hides_no_other()
    {
        _disk = _disk with { AvailableBytes = 6 * MiB };
        Directory.Delete(_folder["pvc-small"], recursive: true);
        Assert.Null(Find());
        Grow("runaway", 4);
        Assert.Equal("furthest", Find()?.PodUids.Single());
    }

    [Theory]
    [InlineData(0, 2)]
    [InlineData(10, 2)]
    [InlineData(500, 0.25)]
    [InlineData(990, 0.05)]
    public void The_faster_the_disk_fills_the_sooner_it_is_looked_at_again(int takenMiB, double seconds)
    {
        _time.Advance(_overruns.NextPause());
        Take(takenMiB);
        Assert.Equal(TimeSpan.FromSeconds(seconds), _overruns.NextPause());
    }

    public void Dispose() => _folder.Dispose();

    /// <summary>The default turns <see cref="LastRoomWatch"/> off, so that a few free MiB test only the rule for exceeded claims.</summary>
    private ClaimOverruns Start(long lastRoom = int.MinValue)
    {
        KubeletOptions options = new() { NodeName = "n", RootDir = _folder.Path, PodLogsDir = "", RuntimeEndpoint = "" };
        options = options with { LocalPathDir = _folder.Path };
        return new(options, path => path == _onOwnDisk ? _disk with { CapacityBytes = 9 } : _disk, _time, new TestLog(), lastRoom);
    }

    private ClaimOverrun? Find() => _overruns.Find(new HashSet<string> { "within", "beyond", "furthest" }).SingleOrDefault();

    private void Take(int mebibytes) => _disk = _disk with { AvailableBytes = _disk.AvailableBytes - (mebibytes * MiB) };

    private void Grow(string claim, int mebibytes)
    {
        _folder.Write($"pvc-{claim}/more-{_disk.AvailableBytes}", new string('x', mebibytes << 20));
        Take(mebibytes);
    }

    private KubeObject Volume(string claim, string claimed, int usedMiB)
    {
        _folder.Write($"pvc-{claim}/file", new string('x', usedMiB << 20));
        JsonObject annotations = new() { [VolumeAnnotations.ProvisionedBy] = LocalPathName.Provisioner };
        return KubeObject.From(new JsonObject
        {
            ["metadata"] = new JsonObject { ["name"] = "pvc-" + claim, ["annotations"] = annotations },
            ["spec"] = new JsonObject
            {
                ["capacity"] = new JsonObject { ["storage"] = claimed },
                ["claimRef"] = new JsonObject { ["namespace"] = "shop", ["name"] = claim },
                ["local"] = new JsonObject { ["path"] = _folder["pvc-" + claim] },
            },
        });
    }
}
