using System.Net;
using Kapell.Kubelet;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Simulation;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests the simulated runtime, on which the other kubelet tests and the cluster tests depend.</summary>
[Collection(nameof(SteppedTime))]
public sealed class SimulatedNodeTests
{
    [Fact]
    public async Task The_whole_kubelet_runs_a_pod_to_its_end()
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory("kapell-kubelet-");
        string manifests = folder.CreateSubdirectory("manifests").FullName;
        await File.WriteAllTextAsync(Path.Combine(manifests, "job.yaml"), """
            apiVersion: v1
            kind: Pod
            metadata: {name: job}
            spec: {restartPolicy: Never, containers: [{name: a, image: "work:1"}]}
            """, TestContext.Current.CancellationToken);
        SteppedClock clock = new();
        SimulatedNode node = new(new SimulationRules().ForImage("work", "after=30s,exit=3"), IPNetwork.Parse("10.1.2.0/24"), clock);
        TestLog log = new();
        using CancellationTokenSource stop = new();
        Task<int> kubelet = KubeletCommand.RunAsync(
            ["--hostname-override=n1", "--node-ip=127.0.0.1", "--address=127.0.0.1", "--port=0", "--root-dir=" + folder.FullName,
                "--pod-manifest-path=" + manifests],
            node, clock, seed: 1, log, TextWriter.Null, stop.Token);
        using Kapell.Kubelet.Cri.CriClient cri = node.Connect(null!, clock);
        ContainerStatus? Container() =>
            cri.Runtime.ListContainersAsync(new ListContainersRequest()).ResponseAsync.Result.Containers is [{ Id: string id }, ..]
                ? cri.Runtime.ContainerStatusAsync(new ContainerStatusRequest { ContainerId = id }).ResponseAsync.Result.Status
                : null;
        await clock.UntilAsync(() => Container() is { State: ContainerState.ContainerRunning }, what: string.Join('\n', log.Lines));
        await clock.UntilAsync(() => Container() is { State: ContainerState.ContainerExited, ExitCode: 3 });
        Assert.True(log.Has("Started container a"));
        await stop.CancelAsync();
        Assert.Equal(0, await kubelet);
        folder.Delete(recursive: true);
    }

    [Fact]
    public async Task A_pod_becomes_ready_when_its_probe_says_so_and_has_an_address()
    {
        await using KubeletFixture kubelet = new(new SimulationRules().ForImage("busybox", "ready-after=20s"));
        Pod pod = PodFixtures.Simple(extra: ""","readinessProbe":{"httpGet":{"port":80},"periodSeconds":1}""");
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(pod) == "Running");
        Assert.False(kubelet.ContainerStatus(pod).Bool("ready"));
        Assert.Equal("10.1.2.2", kubelet.Status(pod).Text("podIP"));
        await kubelet.Clock.UntilAsync(() => kubelet.ContainerStatus(pod).Bool("ready"));
        Assert.True(kubelet.Clock.GetUtcNow() >= PodFixtures.Now.AddSeconds(20));
    }

    [Fact]
    public async Task A_failing_container_restarts_with_exponential_back_off()
    {
        await using KubeletFixture kubelet = new();
        Pod pod = PodFixtures.Simple(extra: ""","command":["sh","-c","exit 1"]""");
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => kubelet.ContainerStatus(pod).Long("restartCount") == 3, TimeSpan.FromMinutes(2));
        Assert.InRange(kubelet.Clock.GetUtcNow() - PodFixtures.Now, TimeSpan.FromSeconds(30), TimeSpan.FromSeconds(75));
        await kubelet.Clock.UntilAsync(() => kubelet.ContainerStatus(pod).Get("state", "waiting").Text("reason") == "CrashLoopBackOff");
    }

    [Theory]
    [InlineData("nobody=1")]
    [InlineData("exit=one")]
    [InlineData("after=soon")]
    public void A_malformed_rule_is_refused(string text) => Assert.Throws<FormatException>(() => SimulatedBehavior.Parse(text));
}
