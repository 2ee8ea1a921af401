using System.Text.Json;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Node;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests that no pod and no runtime failure can stop the kubelet.</summary>
[Collection(nameof(SteppedTime))]
public sealed class RobustnessTests
{
    private const string Huge = "9223372036854775807";

    [Theory]
    [InlineData("activeDeadlineSeconds")]
    [InlineData("terminationGracePeriodSeconds")]
    public async Task A_pod_with_an_extreme_duration_runs_and_terminates(string field)
    {
        await using KubeletFixture kubelet = new();
        Pod pod = PodFixtures.Pod($$"""{"{{field}}":{{Huge}},"containers":[{"name":"a","image":"busybox"}]}""");
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(pod) == "Running");
        kubelet.Agent.Remove(pod.Uid);
        await kubelet.Clock.UntilAsync(() => !kubelet.Agent.Pods.Any());
    }

    [Theory]
    [InlineData("initialDelaySeconds")]
    [InlineData("periodSeconds")]
    [InlineData("timeoutSeconds")]
    [InlineData("successThreshold")]
    [InlineData("failureThreshold")]
    [InlineData("terminationGracePeriodSeconds")]
    public async Task A_probe_with_an_extreme_number_does_not_affect_the_pod(string field)
    {
        await using KubeletFixture kubelet = new();
        Pod pod = PodFixtures.Simple(
            extra: $$""","livenessProbe":{"exec":{"command":["true"]},"{{field}}":{{Huge}}},"readinessProbe":{"httpGet":{"port":80},"{{field}}":{{Huge}}}""");
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(pod) == "Running");
        await kubelet.Clock.PassAsync(TimeSpan.FromSeconds(12));
        Assert.Equal("Running", kubelet.Phase(pod));
        kubelet.Agent.Remove(pod.Uid);
        await kubelet.Clock.UntilAsync(() => !kubelet.Agent.Pods.Any());
    }

    /// <summary>The huge pod's requests enter the calculation of every other pod's CPU shares.</summary>
    [Theory]
    [InlineData("""{"requests":{"cpu":"9223372036854775807E"}}""")]
    [InlineData("""{"requests":{"memory":"99999999999999999999999999999999999999"}}""")]
    [InlineData("""{"limits":{"cpu":"1e28","memory":"1e28"}}""")]
    public async Task A_pod_whose_resources_overflow_is_refused_or_runs_without_harming_others(string resources)
    {
        await using KubeletFixture kubelet = new();
        Pod huge = PodFixtures.Pod($$"""{"containers":[{"name":"a","image":"busybox","resources":{{resources}} }]}""");
        Pod good = new(KubeObject.From(System.Text.Json.Nodes.JsonNode.Parse(
            """{"metadata":{"name":"good","namespace":"default","uid":"u2"},"spec":{"containers":[{"name":"a","image":"busybox","resources":{"requests":{"cpu":"1"}}}]}}""")!.AsObject()));
        kubelet.Agent.Update(huge);
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(huge).Length > 0 && kubelet.Phase(huge) != "Pending");
        Assert.Equal(resources.Contains("requests", StringComparison.Ordinal) ? "Failed" : "Running", kubelet.Phase(huge));
        kubelet.Agent.Update(good);
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(good) == "Running");
    }

    [Fact]
    public async Task A_pod_that_cannot_run_does_not_block_others()
    {
        await using KubeletFixture kubelet = new();
        Pod odd = PodFixtures.Pod(
            """{"containers":[{"name":"a","image":7,"ports":[{"hostPort":"x"}],"env":[null],"resources":[]},{"name":"a/../../b","image":"busybox"}],"volumes":[{}]}""");
        Pod good = new(KubeObject.From(System.Text.Json.Nodes.JsonNode.Parse(
            """{"metadata":{"name":"good","namespace":"default","uid":"u2"},"spec":{"containers":[{"name":"a","image":"busybox"}]}}""")!.AsObject()));
        kubelet.Agent.Update(odd);
        kubelet.Agent.Update(good);
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(good) == "Running");
        kubelet.Agent.Remove(odd.Uid);
        await kubelet.Clock.UntilAsync(() => kubelet.Agent.Pods.Count() == 1);
    }

    [Fact]
    public async Task A_node_whose_runtime_stops_answering_says_that_it_is_down()
    {
        await using KubeletFixture kubelet = new();
        using CancellationTokenSource stop = new();
        RuntimeMonitor monitor = new(kubelet.Cri, kubelet.Services.RuntimeAbilities, kubelet.Agent.Relist, kubelet.Clock, kubelet.Log);
        Task running = monitor.RunAsync(stop.Token);
        await kubelet.Clock.UntilAsync(() => monitor.Health.Ready);
        kubelet.Clock.Advance(TimeSpan.FromDays(1)); // after a suspend the last answer is old, but the runtime is healthy
        Assert.Equal("", monitor.Health.NotReadyMessage);
        kubelet.Node.Faults.Hang("*");
        await kubelet.Clock.UntilAsync(() => !monitor.Health.Ready);
        JsonElement node = JsonElement.Parse(NodeObject.Status(
            kubelet.Services.Options, kubelet.Services.Machine, monitor.Health, kubelet.Services.RuntimeAbilities, [],
            new HashSet<string>(), default, kubelet.Clock.GetUtcNow()).ToJsonString());
        JsonElement ready = node.Items("conditions").Single(c => c.Text("type") == "Ready");
        Assert.Equal(("False", "container runtime is down"), (ready.Text("status"), ready.Text("message")));
        kubelet.Node.Faults.Heal("*");
        await kubelet.Clock.UntilAsync(() => monitor.Health.Ready);
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => running);
    }

    /// <summary>Simulates a full disk: the kubelet cannot create the pod's files.</summary>
    [Fact]
    public async Task A_pod_starts_once_there_is_space_for_it()
    {
        await using KubeletFixture kubelet = new();
        Pod pod = PodFixtures.Simple();
        string folder = kubelet.Services.Options.PodDir(pod.Uid);
        Directory.CreateDirectory(Path.GetDirectoryName(folder)!);
        await File.WriteAllTextAsync(folder, "", TestContext.Current.CancellationToken);
        kubelet.Agent.Update(pod);
        await kubelet.Clock.PassAsync(TimeSpan.FromSeconds(20));
        Assert.NotEqual("Running", kubelet.Phase(pod));
        File.Delete(folder);
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(pod) == "Running");
    }

    /// <summary>A runtime call that hangs beyond its timeout must not block the pod worker forever.</summary>
    [Fact]
    public async Task A_pod_starts_though_the_first_calls_for_it_were_lost()
    {
        await using KubeletFixture kubelet = new();
        kubelet.Node.Faults.Hang("RunPodSandbox");
        Pod pod = PodFixtures.Simple();
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => kubelet.Log.Has("did not answer RunPodSandbox"), TimeSpan.FromMinutes(5));
        kubelet.Node.Faults.Heal("RunPodSandbox");
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(pod) == "Running");
    }
}
