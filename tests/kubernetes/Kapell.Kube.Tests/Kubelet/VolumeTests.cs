using Kapell.Client;
using Kapell.Kubelet;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Volumes;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Volumes on the disk of a simulated node.</summary>
public sealed class VolumeTests
{
    [Fact]
    public void A_pod_of_an_earlier_release_keeps_its_exclusive_volume()
    {
        using TestFolder root = new();
        KubeletOptions options = new() { NodeName = "n", RootDir = root.Path, PodLogsDir = "", RuntimeEndpoint = "" };
        string former = Directory.CreateDirectory(root.PathOf("pods/old/volumes/exclusive")).FullName;
        File.WriteAllText(former + "/pv", "");
        VolumeMarks.Adopt(options.PodDir("old"));
        Assert.Empty(Directory.GetFiles(former));
        Assert.Throws<VolumeException>(() => new ExclusiveVolumes(options).Take("new", "pv"));
    }

    [Fact]
    public async Task Volumes_from_the_api_are_read_only_and_secrets_are_kept_in_memory()
    {
        await using KubeletFixture kubelet = new();
        kubelet.Objects.Set(Resources.Secrets, "s", """{"metadata":{"name":"s"},"data":{"k":"dmFsdWU="}}""");
        kubelet.Objects.Set(Resources.ConfigMaps, "c", """{"metadata":{"name":"c"},"data":{"k":"one"}}""");
        Pod pod = PodFixtures.Pod("""
            {"containers":[{"name":"a","image":"busybox","volumeMounts":[
                {"name":"s","mountPath":"/s"},{"name":"c","mountPath":"/c"},{"name":"e","mountPath":"/e"},{"name":"c","mountPath":"/k","subPath":"k"},
                {"name":"d","mountPath":"/d"},{"name":"p","mountPath":"/p"}]}],
             "volumes":[{"name":"s","secret":{"secretName":"s"}},{"name":"c","configMap":{"name":"c"}},{"name":"e","emptyDir":{}},
             {"name":"d","downwardAPI":{"items":[{"path":"n","fieldRef":{"fieldPath":"metadata.name"}}]}},{"name":"p","projected":{"sources":[{"secret":{"name":"s"}}]}}]}
            """);
        IReadOnlyDictionary<string, string> paths = await kubelet.Services.Volumes.SetUpAsync(pod, [], hasStarted: false,
            TestContext.Current.CancellationToken);
        Assert.All(["s", "d", "p"], v => Assert.StartsWith(kubelet.Services.Options.MemoryDir, paths[v], StringComparison.Ordinal));
        Assert.Equal("value", await File.ReadAllTextAsync(Path.Combine(paths["s"], "k"), TestContext.Current.CancellationToken));
        IReadOnlyList<Mount> mounts = await kubelet.Services.Mounts.ForAsync(
            pod, pod.Containers[0], paths, new Dictionary<string, string>(), TestContext.Current.CancellationToken);
        Assert.Equal("/s /c /k /d /p", string.Join(' ', mounts.Where(m => m.Readonly).Select(m => m.ContainerPath)));

        // An update of the object reaches the files, even if they were tampered with.
        kubelet.Objects.Set(Resources.ConfigMaps, "c", """{"metadata":{"name":"c"},"data":{"k":"two"}}""");
        File.Delete(Path.Combine(paths["c"], "k"));
        File.CreateSymbolicLink(Path.Combine(paths["c"], "k"), "/dev/zero");
        kubelet.Clock.Advance(TimeSpan.FromSeconds(1));
        await kubelet.Services.Volumes.SetUpAsync(pod, [], hasStarted: false, TestContext.Current.CancellationToken);
        Assert.Equal("two", await File.ReadAllTextAsync(Path.Combine(paths["c"], "k"), TestContext.Current.CancellationToken));
        kubelet.Services.Volumes.Remove(pod.Uid);
        Assert.All(paths.Values, p => Assert.False(Directory.Exists(p)));
    }

    /// <summary>The file's mode 0600 plus read access for the fsGroup gives 0640.</summary>
    [Fact]
    public async Task The_pods_group_may_read_a_token()
    {
        await using KubeletFixture kubelet = new();
        Pod pod = PodFixtures.Pod("""
            {"securityContext":{"fsGroup":9},"containers":[{"name":"a","volumeMounts":[{"name":"t","mountPath":"/t"}]}],
             "volumes":[{"name":"t","projected":{"sources":[{"serviceAccountToken":{"path":"token"}}]}}]}
            """);
        IReadOnlyDictionary<string, string> paths = await kubelet.Services.Volumes.SetUpAsync(pod, [], hasStarted: false,
            TestContext.Current.CancellationToken);
        Assert.Equal((UnixFileMode)0x1A0,
            File.GetUnixFileMode(File.ResolveLinkTarget(Path.Combine(paths["t"], "token"), returnFinalTarget: true)!.FullName));
    }

    [Fact]
    public async Task Only_the_kubelet_may_enter_the_folders_of_pods()
    {
        await using KubeletFixture kubelet = new();
        Directory.CreateDirectory(kubelet.Services.Options.PodsDir); // with the default mode, as an earlier release created it
        kubelet.Services.Volumes.Prepare();
        Assert.Equal((UnixFileMode)0x1E8, File.GetUnixFileMode(kubelet.Services.Options.PodsDir));
        Assert.Equal((UnixFileMode)0x1E8, File.GetUnixFileMode(kubelet.Services.Options.MemoryDir));
    }

    [Fact]
    public void A_volume_with_old_files_is_given_to_the_pods_group_once()
    {
        DirectoryInfo outside = Directory.CreateTempSubdirectory("kapell-outside-"),
            volume = Directory.CreateTempSubdirectory("kapell-volume-");
        string secret = Path.Combine(outside.FullName, "secret"), file = Path.Combine(volume.FullName, "a", "data");
        File.WriteAllText(secret, "");
        Directory.CreateDirectory(Path.GetDirectoryName(file)!);
        File.WriteAllText(file, "");
        File.CreateSymbolicLink(Path.Combine(volume.FullName, "link"), secret);
        File.SetUnixFileMode(secret, UnixFileMode.UserRead);
        File.SetUnixFileMode(file, UnixFileMode.UserRead);
        using (OpenFolder open = OpenFolder.Open(volume.FullName))
        {
            FileOwner owner = new(new HostFiles(), open.Owner().Group, writable: true);
            owner.TakeAll(open, "OnRootMismatch");
            Assert.Equal((UnixFileMode)0x1B0, File.GetUnixFileMode(file)); // 0660
            Assert.Equal(UnixFileMode.UserRead, File.GetUnixFileMode(secret));
            File.SetUnixFileMode(file, UnixFileMode.UserRead);
            owner.TakeAll(open, "OnRootMismatch");
            Assert.Equal(UnixFileMode.UserRead, File.GetUnixFileMode(file));
            owner.TakeAll(open, "");
            Assert.Equal((UnixFileMode)0x1B0, File.GetUnixFileMode(file));
        }

        outside.Delete(recursive: true);
        volume.Delete(recursive: true);
    }

    [Theory]
    [InlineData("a/../../b")]
    [InlineData("/etc/passwd")]
    [InlineData("..data")]
    [InlineData("./..data")]
    [InlineData(".")]
    [InlineData("")]
    public void A_file_outside_the_volume_is_refused(string path) => Assert.Throws<VolumeException>(
        () => AtomicWriter.Write("/nowhere", new Dictionary<string, PayloadFile> { [path] = default }, default, null!));

    [Fact]
    public async Task The_folders_of_a_missing_subpath_and_of_a_nested_mount_outlast_an_update()
    {
        await using KubeletFixture kubelet = new();
        CancellationToken cancellation = TestContext.Current.CancellationToken;
        kubelet.Objects.Set(Resources.ConfigMaps, "c", """{"data":{"k":"one"}}""");
        Pod pod = PodFixtures.Pod("""
            {"containers":[{"name":"a","volumeMounts":[{"name":"c","mountPath":"/c/"},
                {"name":"c","mountPath":"/c/in/deep","subPath":"no"}]}],
             "volumes":[{"name":"c","configMap":{"name":"c","items":[{"key":"k","path":"./dir//k"}]}},
                        {"name":"unused","secret":{"secretName":"absent"}}]}
            """);
        IReadOnlyDictionary<string, string> paths = await kubelet.Services.Volumes.SetUpAsync(pod, [], hasStarted: false, cancellation);
        await kubelet.Services.Mounts.ForAsync(pod, pod.Containers[0], paths, new Dictionary<string, string>(), cancellation);

        kubelet.Objects.Set(Resources.ConfigMaps, "c", """{"data":{"k":"two"}}""");
        await kubelet.Services.Volumes.SetUpAsync(pod, [], hasStarted: false, cancellation);
        Assert.Equal("two", await File.ReadAllTextAsync(paths["c"] + "/dir/k", cancellation));
        Assert.True(Directory.Exists(paths["c"] + "/no"));
        Assert.True(Directory.Exists(paths["c"] + "/in/deep"));
    }

    [Fact]
    public async Task A_subpath_expression_needs_a_value_for_each_variable()
    {
        await using KubeletFixture kubelet = new();
        Pod pod = PodFixtures.Simple(extra: ""","volumeMounts":[{"name":"v","mountPath":"/v","subPathExpr":"$(NONE)$(EMPTY)"}]""");
        Dictionary<string, string> volumes = new() { ["v"] = kubelet.Services.Options.RootDir };
        Dictionary<string, string> variables = new() { ["EMPTY"] = "" };
        StartException refusal = await Assert.ThrowsAsync<StartException>(
            () => kubelet.Services.Mounts.ForAsync(pod, pod.Containers[0], volumes, variables, TestContext.Current.CancellationToken));
        Assert.Equal("missing value for EMPTY, NONE", refusal.Message);
    }
}
