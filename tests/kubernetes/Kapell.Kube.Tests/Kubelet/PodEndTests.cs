using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Simulation;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests that deleted pods terminate, regardless of the state of their containers.</summary>
[Collection(nameof(SteppedTime))]
public sealed class PodEndTests
{
    /// <summary>A container that was never started stays in the state "created" until it is removed: no process could exit.</summary>
    [Fact]
    public async Task A_pod_ends_though_it_was_deleted_between_the_creation_and_the_start_of_its_container()
    {
        await using KubeletFixture kubelet = new();
        kubelet.Node.Faults.Hang("StartContainer");
        Pod pod = PodFixtures.Simple();
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => kubelet.ContainersAsync().Result.Count == 1);
        kubelet.Agent.Update(KubeletFixture.Deleted(pod));
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(pod) == "Failed");
        kubelet.Agent.Remove(pod.Uid);
        await kubelet.Clock.UntilAsync(() => kubelet.ContainersAsync().Result.Count == 0 && !kubelet.Agent.Pods.Any());
    }

    /// <summary>A terminating pod still serves for a while, and its endpoints must be updated as soon as it stops.</summary>
    [Fact]
    public async Task Readiness_is_probed_while_a_pod_terminates_and_liveness_is_not()
    {
        await using KubeletFixture kubelet = new(new SimulationRules().ForImage("busybox", "stop=60s,sick-after=30s"));
        const string Probe = """{"httpGet":{"port":80},"periodSeconds":1,"failureThreshold":1}""";
        Pod pod = PodFixtures.Simple(extra: $""","readinessProbe":{Probe},"livenessProbe":{Probe}""");
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => kubelet.ContainerStatus(pod).Bool("ready"));
        kubelet.Agent.Update(KubeletFixture.Deleted(pod, grace: 100));
        await kubelet.Clock.PassAsync(TimeSpan.FromSeconds(5));
        Assert.True(kubelet.ContainerStatus(pod).Bool("ready"));
        await kubelet.Clock.UntilAsync(() => !kubelet.ContainerStatus(pod).Bool("ready"));
        Assert.Equal("Running", kubelet.Phase(pod));
        Assert.True(kubelet.ContainerStatus(pod).Get("state").Has("running"));
        Assert.False(kubelet.Log.Has("Liveness probe failed"));
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(pod) == "Succeeded", TimeSpan.FromMinutes(2));
    }

    [Fact]
    public async Task The_startup_probe_stops_when_a_pod_terminates()
    {
        await using KubeletFixture kubelet = new(new SimulationRules().ForImage("busybox", "ready-after=1h,stop=60s"));
        Pod pod = PodFixtures.Simple(extra: ""","startupProbe":{"exec":{},"periodSeconds":1,"failureThreshold":1000}""");
        int Asked() => kubelet.Log.Lines.Count(l => l.Contains("Startup probe failed", StringComparison.Ordinal));
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => Asked() > 2);
        kubelet.Agent.Update(KubeletFixture.Deleted(pod, grace: 100));
        await kubelet.Clock.PassAsync(TimeSpan.FromSeconds(2));
        int before = Asked();
        await kubelet.Clock.PassAsync(TimeSpan.FromSeconds(10));
        Assert.Equal(before, Asked());
        Assert.True(kubelet.ContainerStatus(pod).Get("state").Has("running"));
    }

    [Fact]
    public async Task Even_a_pod_that_is_killed_at_once_gets_two_seconds_to_end_by_itself()
    {
        await using KubeletFixture kubelet = new(new SimulationRules().ForImage("busybox", "stop=1s"));
        Pod pod = PodFixtures.Simple();
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(pod) == "Running");
        kubelet.Agent.Update(KubeletFixture.Deleted(pod, grace: 0));
        await kubelet.Clock.UntilAsync(() => kubelet.ContainerStatus(pod).Get("state").Has("terminated"));
        Assert.Equal(0, kubelet.ContainerStatus(pod).Get("state", "terminated").Long("exitCode"));
    }

    /// <summary>A container's termination message must survive a restart of the kubelet.</summary>
    [Fact]
    public async Task The_termination_message_of_a_finished_pod_stays_until_it_is_deleted()
    {
        await using KubeletFixture kubelet = new(new SimulationRules().ForImage("busybox", "after=5s,exit=1"));
        Pod pod = PodFixtures.Simple("Never");
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(pod) == "Running");
        string file = RuntimeReader.TerminationFile(kubelet.Services.Options, pod.Uid, "a", 0);
        await File.WriteAllTextAsync(file, "last words", TestContext.Current.CancellationToken);
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(pod) == "Failed");
        Assert.Equal("last words", kubelet.ContainerStatus(pod).Get("state", "terminated").Text("message"));
        await kubelet.Clock.PassAsync(TimeSpan.FromSeconds(3));
        Assert.True(File.Exists(file));
        Assert.False(Directory.Exists(Path.Combine(kubelet.Services.Options.PodDir(pod.Uid), "volumes")));
        kubelet.Agent.Remove(pod.Uid);
        await kubelet.Clock.UntilAsync(() => !kubelet.Agent.Pods.Any());
        Assert.False(Directory.Exists(kubelet.Services.Options.PodDir(pod.Uid)));
    }
}
