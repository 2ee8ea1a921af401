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
    private readonly ClaimOverruns _overruns;
    private FileSystemUsage _disk = new(AvailableBytes: 1000 * MiB, CapacityBytes: 1500 * MiB, 0, 0, 0);
    private string? _onOwnDisk;

    public ClaimOverrunTests()
    {
        KubeletOptions options = new() { NodeName = "n", RootDir = "/", PodLogsDir = "", RuntimeEndpoint = "" };
        options = options with { LocalPathDir = _folder.Path };
        _overruns = new(options, path => path == _onOwnDisk ? _disk with { CapacityBytes = 9 } : _disk, new FakeTimeProvider());
        _overruns.Add("within", Volume("large", claimed: "20Mi", usedMiB: 12), hasStarted: false);
        _overruns.Add("beyond", Volume("small", claimed: "1Mi", usedMiB: 4), hasStarted: false);
        _overruns.Add("furthest", Volume("runaway", claimed: "2Mi", usedMiB: 8), hasStarted: false);
    }

    [Theory]
    [InlineData(1000, "within beyond furthest", null)]
    [InlineData(100, "within beyond furthest", null)] // others have filled the disk
    [InlineData(2, "within beyond furthest", "furthest")]
    [InlineData(2, "within beyond", "beyond")]
    [InlineData(5, "within beyond", null)]
    [InlineData(0, "within", null)]
    public void The_pod_furthest_beyond_its_claim_is_stopped_once_its_excess_exceeds_the_room(int free, string running, string? stopped)
    {
        _disk = _disk with { AvailableBytes = free * MiB };
        Assert.Equal(stopped, _overruns.Find(running.Split(' ').ToHashSet())?.PodUids.Single());
    }

    [Fact]
    public void Its_successor_waits_until_the_claim_is_raised()
    {
        _disk = _disk with { AvailableBytes = 2 * MiB };
        VolumeException held = Assert.Throws<VolumeException>(() => _overruns.Add("next", Volume("runaway", "2Mi", 8), hasStarted: false));
        Assert.Equal("ClaimExceeded", held.Reason);
        Assert.StartsWith("The claim shop/runaway of 2 MiB holds 8 MiB", held.Message, StringComparison.Ordinal);
        Assert.Null(_overruns.Find(new HashSet<string> { "next" }));

        _overruns.Add("next", Volume("runaway", "10Mi", 8), hasStarted: false);
        Assert.Null(_overruns.Find(new HashSet<string> { "next" }));
    }

    [Fact]
    public void A_volume_on_a_disk_of_its_own_is_left_alone()
    {
        (_disk, _onOwnDisk) = (_disk with { AvailableBytes = 0 }, _folder["pvc-runaway"]);
        Assert.Null(_overruns.Find(new HashSet<string> { "furthest" }));
    }

    public void Dispose() => _folder.Dispose();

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
