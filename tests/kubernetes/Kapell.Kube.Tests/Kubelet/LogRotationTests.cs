using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

[Collection(nameof(SteppedTime))]
public sealed class LogRotationTests
{
    /// <summary>A log collector pod may have write access to the log folders, and could plant a symlink there.</summary>
    [Fact]
    public async Task A_symlink_in_place_of_a_log_exposes_no_file_of_the_machine()
    {
        await using KubeletFixture kubelet = new(change: o => o with { ContainerLogBytesMax = 10 });
        string logs = kubelet.Services.Options.PodLogsDir, folder = Path.Combine(logs, "pod", "a"),
            secret = Path.Combine(kubelet.Services.Options.RootDir, "secret");
        Directory.CreateDirectory(folder);
        await File.WriteAllTextAsync(secret, "2026-01-02T03:04:05Z stderr F hidden\n", TestContext.Current.CancellationToken);
        File.Copy(secret, Path.Combine(folder, "0.log"));
        File.CreateSymbolicLink(Path.Combine(folder, "1.log"), secret);
        File.CreateSymbolicLink(Path.Combine(logs, "pod", "b"), folder);
        string Tail(string path) => ContainerLogTail.Read(kubelet.Services.Options, Path.Combine(logs, path), lines: 1, bytes: 100);
        Assert.Equal("hidden\n", Tail("pod/a/0.log"));
        Assert.Equal("", Tail("pod/a/1.log"));
        Assert.Equal("", Tail("pod/b/0.log"));
        Assert.Equal("", Tail("pod/c/0.log"));
        Assert.Null(RegularFile.Open(logs, Path.Combine(logs, "pod", "a")));
    }

    [Fact]
    public async Task A_long_log_is_rotated_and_keeps_its_name_when_the_runtime_cannot_reopen_it()
    {
        await using KubeletFixture kubelet = new(change: o => o with { ContainerLogBytesMax = 10, ContainerLogFilesMax = 4 });
        Pod pod = PodFixtures.Simple();
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(pod) == "Running");
        string folder = Path.Combine(kubelet.Services.Options.PodLogDir("default", "web", "u1"), "a");
        string log = Path.Combine(folder, "0.log");
        LogRotation rotation = new(kubelet.Cri, kubelet.Services.Options, kubelet.Clock, kubelet.Log);
        string[] Files() => [.. Directory.GetFiles(folder).Select(f => Path.GetFileName(f)!).Order(StringComparer.Ordinal)];

        await File.WriteAllTextAsync(log, "more than ten bytes", TestContext.Current.CancellationToken);
        kubelet.Node.Faults.Fail("ReopenContainerLog", "busy");
        await rotation.RotateAsync(TestContext.Current.CancellationToken);
        Assert.Equal(["0.log"], Files());
        Assert.True(kubelet.Log.Has("busy"));

        kubelet.Node.Faults.Heal("ReopenContainerLog");
        for (int i = 0; i < 5; i++)
        {
            await File.WriteAllTextAsync(log, "more than ten bytes", TestContext.Current.CancellationToken);
            await rotation.RotateAsync(TestContext.Current.CancellationToken);
            kubelet.Clock.Advance(TimeSpan.FromSeconds(1));
        }

        string[] files = Files();
        Assert.Equal(3, files.Length); // the runtime creates the current file in addition
        Assert.Equal([true, true, false], files.Select(f => f.EndsWith(".gz", StringComparison.Ordinal)));
    }
}
