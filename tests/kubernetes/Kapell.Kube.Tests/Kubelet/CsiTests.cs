using Kapell.Client;
using Kapell.Kubelet.Csi;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Volumes;
using Kapell.Machinery;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests the life cycle of CSI volumes, from attachment to unpublishing.</summary>
[Collection(nameof(SteppedTime))]
public sealed class CsiTests
{
    private static readonly GroupVersionResource Drivers = new("storage.k8s.io", "v1", "csidrivers"),
        Attachments = new("storage.k8s.io", "v1", "volumeattachments");

    [Fact]
    public async Task A_claimed_volume_is_attached_staged_published_and_released()
    {
        await using KubeletFixture kubelet = new();
        await using TestDriver driver = await RegisteredAsync(kubelet);
        kubelet.Objects.Set(Resources.PersistentVolumes, "v", """
            {"metadata":{"name":"v"},"spec":{"claimRef":{"uid":"c-uid"},"accessModes":["ReadWriteOnce"],
             "csi":{"driver":"folders.example.com","volumeHandle":"disk-7","volumeAttributes":{"size":"large"},"nodePublishSecretRef":{"name":"key","namespace":"storage"}}}}
            """);
        kubelet.Objects.Set(Resources.PersistentVolumeClaims, "c",
            """{"metadata":{"name":"c","uid":"c-uid"},"spec":{"volumeName":"v"},"status":{"phase":"Bound"}}""");
        kubelet.Objects.Set(Resources.Secrets, "key", """{"metadata":{"name":"key"},"data":{"password":"b3Blbg=="}}""");
        Pod pod = PodFixtures.Pod(
            """
            {"containers":[{"name":"a","image":"busybox","volumeMounts":[{"name":"data","mountPath":"/data"}]}],
             "volumes":[{"name":"data","persistentVolumeClaim":{"claimName":"c"}}]}
            """);

        VolumeException waits = await Assert.ThrowsAsync<VolumeException>(() => SetUpAsync(kubelet, pod));
        Assert.Contains("volume attachment of disk-7 is not there yet", waits.Message, StringComparison.Ordinal);

        // The VolumeAttachment's name is a hash of volume handle, driver and node, as the controller computes it.
        string name = "csi-" + Convert.ToHexStringLower(System.Security.Cryptography.SHA256.HashData("disk-7folders.example.comn1"u8));
        kubelet.Objects.Set(Attachments, name, """{"metadata":{"name":"a"},"status":{"attached":true}}""");
        string folder = (await SetUpAsync(kubelet, pod))["data"];
        Assert.Equal("size=large\npassword=open",
            await File.ReadAllTextAsync(Path.Combine(folder, "said"), TestContext.Current.CancellationToken));
        Assert.Equal([("folders.example.com", "disk-7")], kubelet.Services.CsiVolumes.InUse());
        await SetUpAsync(kubelet, pod); // a second setup is idempotent

        driver.Fault = "busy";
        VolumeException stays = await Assert.ThrowsAsync<VolumeException>(
            () => kubelet.Services.CsiVolumes.TearDownAsync(pod.Uid, TestContext.Current.CancellationToken));
        Assert.Contains("busy", stays.Message, StringComparison.Ordinal);
        driver.Fault = "";
        await kubelet.Services.CsiVolumes.TearDownAsync(pod.Uid, TestContext.Current.CancellationToken);
        Assert.Equal(["stage disk-7", "publish disk-7", "unpublish disk-7", "unstage disk-7"], driver.Calls);
        Assert.Empty(kubelet.Services.CsiVolumes.InUse());
    }

    [Fact]
    public async Task An_inline_volume_needs_a_driver_that_supports_the_ephemeral_mode()
    {
        await using KubeletFixture kubelet = new();
        await using TestDriver driver = await RegisteredAsync(kubelet);
        Pod pod = PodFixtures.Pod("""
            {"containers":[{"name":"a","image":"busybox","volumeMounts":[{"name":"own"}]}],
             "volumes":[{"name":"own","csi":{"driver":"folders.example.com"}}]}
            """);
        Assert.Contains("Ephemeral", (await Assert.ThrowsAsync<VolumeException>(() => SetUpAsync(kubelet, pod))).Message,
            StringComparison.Ordinal);
        kubelet.Objects.Set(Drivers, "folders.example.com",
            """{"metadata":{"name":"d"},"spec":{"podInfoOnMount":true,"volumeLifecycleModes":["Ephemeral"]}}""");
        string folder = (await SetUpAsync(kubelet, pod))["own"];
        Assert.Contains("csi.storage.k8s.io/ephemeral=true",
            await File.ReadAllTextAsync(Path.Combine(folder, "said"), TestContext.Current.CancellationToken), StringComparison.Ordinal);
        await kubelet.Services.CsiVolumes.TearDownAsync(pod.Uid, TestContext.Current.CancellationToken);
        Assert.Equal(2, driver.Calls.Count);
    }

    [Fact]
    public async Task A_missing_driver_is_named_in_the_error()
    {
        await using KubeletFixture kubelet = new();
        Pod pod = PodFixtures.Pod("""
            {"containers":[{"name":"a","image":"busybox","volumeMounts":[{"name":"own"}]}],
             "volumes":[{"name":"own","csi":{"driver":"other.example.com"}}]}
            """);
        Assert.Contains("driver name other.example.com not found",
            (await Assert.ThrowsAsync<VolumeException>(() => SetUpAsync(kubelet, pod))).Message, StringComparison.Ordinal);
    }

    private static Task<IReadOnlyDictionary<string, string>> SetUpAsync(KubeletFixture kubelet, Pod pod) =>
        kubelet.Services.Volumes.SetUpAsync(pod, [], hasStarted: false, TestContext.Current.CancellationToken);

    private static async Task<TestDriver> RegisteredAsync(KubeletFixture kubelet)
    {
        TestDriver driver = await TestDriver.StartAsync(Path.Combine(kubelet.Services.Options.RootDir, "plugins_registry"));
        CsiDrivers drivers = kubelet.Services.CsiDrivers;
        using CancellationTokenSource stop = CancellationTokenSource.CreateLinkedTokenSource(TestContext.Current.CancellationToken);
        Task looking = kubelet.Services.Plugins.RunAsync(stop.Token);
        await Wait.AdvancingAsync(
            () => kubelet.Clock.Advance(TimeSpan.FromSeconds(1)),
            () => Task.FromResult(drivers.Find(TestDriver.Name) is not null),
            paceMilliseconds: 5);
        await stop.CancelAsync();
        await Task.WhenAny(looking); // the task may end with a cancellation
        return driver;
    }
}
