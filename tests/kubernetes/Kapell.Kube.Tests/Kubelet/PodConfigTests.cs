using System.Text.Json;
using Kapell.Client;
using Kapell.Kubelet;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests the sandbox and container configuration that the runtime gets for a pod.</summary>
[Collection(nameof(SteppedTime))]
public sealed class PodConfigTests
{
    private static readonly KubeletOptions Options = new() { NodeName = "n1", RootDir = "/r", PodLogsDir = "/l", RuntimeEndpoint = "" };

    [Fact]
    public async Task Variables_may_refer_to_those_of_whole_config_maps()
    {
        TestObjects objects = new();
        objects.Set(Resources.ConfigMaps, "c", """{"metadata":{"name":"c"},"data":{"HOST":"db","PORT":"1"}}""");
        EnvironmentBuilder builder = new(objects, Options, _ => 0);
        Pod pod = PodFixtures.Simple(extra: """
            ,"envFrom":[{"prefix":"DB_","configMapRef":{"name":"c"}}],"env":[{"name":"DB_PORT","value":"2"},{"name":"URL","value":"$(DB_HOST):$(DB_PORT)/$(MISSING)"}]
            """);
        IReadOnlyDictionary<string, string> variables = await builder.BuildAsync(pod, pod.Containers[0], [],
            TestContext.Current.CancellationToken);
        Assert.Equal("db:2/$(MISSING)", variables["URL"]);
    }

    /// <summary>Each variable doubles the previous one, so forty of them would need 2^40 bytes.</summary>
    [Fact]
    public async Task Variables_longer_than_a_process_can_have_are_refused_before_they_are_built()
    {
        EnvironmentBuilder builder = new(new TestObjects(), Options, _ => 0);
        string doubled = string.Join(',',
            Enumerable.Range(1, 40).Select(static i => $$"""{"name":"A{{i}}","value":"$(A{{i - 1}})$(A{{i - 1}})"}"""));
        Pod pod = PodFixtures.Simple(extra: $$"""
            ,"env":[{"name":"A0","value":"a"},{{doubled}}]
            """);
        long before = GC.GetAllocatedBytesForCurrentThread();
        StartException refused =
            await Assert.ThrowsAsync<StartException>(
                () => builder.BuildAsync(pod, pod.Containers[0], [], TestContext.Current.CancellationToken));
        Assert.Equal("the variable A17 is longer than 131072 bytes, the kernel's limit", refused.Message);
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 20_000_000);
    }

    [Fact]
    public async Task The_runtime_is_given_the_handler_of_the_runtime_class()
    {
        await using KubeletFixture kubelet = new();
        Pod pod = PodFixtures.Pod("""{"runtimeClassName":"safe","containers":[{"name":"a","image":"busybox"}]}""");
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => kubelet.Log.Has("""runtimeclass.node.k8s.io "safe" not found"""));
        kubelet.Objects.Set(Resources.RuntimeClasses, "safe", """{"metadata":{"name":"safe"},"handler":"runsc"}""");
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(pod) == "Running");
        ListPodSandboxResponse sandboxes = await kubelet.Cri.Runtime.ListPodSandboxAsync(new ListPodSandboxRequest());
        Assert.Equal("runsc", Assert.Single(sandboxes.Items).RuntimeHandler);
    }

    [Theory]
    [InlineData("""{}""", "web", "")]
    [InlineData("""{"hostname":"h","subdomain":"s"}""", "h", "h.s.default.svc.cluster.local")]
    [InlineData("""{"hostname":"h","subdomain":"s","setHostnameAsFQDN":true}""", "h.s.default.svc.cluster.local",
        "h.s.default.svc.cluster.local")]
    [InlineData("""{"setHostnameAsFQDN":true}""", "web", "")]
    [InlineData("""{"hostname":"h","subdomain":"s","hostnameOverride":"own.name"}""", "own.name", "")]
    public void A_pod_gets_the_host_name_that_it_asks_for(string spec, string kernel, string full)
    {
        Pod pod = PodFixtures.Pod(spec);
        Assert.Equal(kernel, Hostnames.ForKernel(pod, Options));
        Assert.Equal(full, Hostnames.Full(pod, Options));
    }

    [Fact]
    public void A_full_name_that_the_kernel_cannot_hold_is_refused()
    {
        Pod pod = PodFixtures.Pod($$"""{"hostname":"{{new string('h', 60)}}","subdomain":"s","setHostnameAsFQDN":true}""");
        Assert.Contains("is too long (64 characters is the max",
            Assert.Throws<StartException>(() => Hostnames.ForKernel(pod, Options)).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Errors_of_the_runtime_expose_no_path_of_the_node()
    {
        KubeletOptions options = Options with { RootDir = "/data/kubelet", RuntimeEndpoint = "unix:///run/kapell/1/containerd.sock" };
        Assert.Equal(
            """error mounting "(a path of the node)" to rootfs at "/etc/x": open (a path of the node): not a directory""",
            NodePaths.Hide("""error mounting "/data/kubelet/pods/u1/v" to rootfs at "/etc/x": open /run/kapell/1/state/rootfs/etc/x: not a directory""", options));
    }

    /// <summary>The status is sent as a patch, so a field to be removed must be set to null.</summary>
    [Fact]
    public void A_condition_that_becomes_true_clears_its_old_reason()
    {
        Pod pod = PodFixtures.Pod("""{"containers":[{"name":"a","image":"busybox"}]}""", metadata: ""","generation":3""");
        JsonElement status = JsonElement.Parse(PodStatusBuilder.Build(pod, new StatusInputs
        {
            Runtime = PodFixtures.Runtime(PodFixtures.Running("a")), Verdicts = PodFixtures.NoVerdict, Now = PodFixtures.Now,
            StartedAt = PodFixtures.Now,
        }).ToJsonString());
        JsonElement ready = status.Items("conditions").Single(c => c.Text("type") == "Ready");
        Assert.Equal("True", ready.Text("status"));
        Assert.Equal(JsonValueKind.Null, ready.GetProperty("reason").ValueKind);
        Assert.Equal(JsonValueKind.Null, ready.GetProperty("message").ValueKind);
        Assert.Equal(3, ready.Long("observedGeneration"));
        Assert.Equal(3, status.Long("observedGeneration"));
    }

    [Fact]
    public void The_CPU_shares_of_QoS_classes_follow_their_requests()
    {
        TestCgroups cgroups = new();
        QosCgroups classes = new(cgroups,
            new KubeletOptions { NodeName = "n1", RootDir = "", PodLogsDir = "", RuntimeEndpoint = "", CgroupRoot = "/k" },
            new MachineInfo { Cpus = 4, MemoryBytes = 1, StorageBytes = 1, OomScoreMin = 0 });
        Pod half = PodFixtures.Simple(extra: ""","resources":{"requests":{"cpu":"500m"}}""");
        classes.Update([PodFixtures.Simple()]);
        Assert.Equal((4096, 2, 2),
            (cgroups.Shares["/k/kubepods"], cgroups.Shares["/k/kubepods/besteffort"], cgroups.Shares["/k/kubepods/burstable"]));
        classes.Update([PodFixtures.Simple(), half, half]);
        Assert.Equal((2, 1024), (cgroups.Shares["/k/kubepods/besteffort"], cgroups.Shares["/k/kubepods/burstable"]));
    }

    private sealed class TestCgroups : ICgroups
    {
        public Dictionary<string, long> Shares { get; } = [];

        public void Ensure(string path, PodLimits limits) => Shares[path] = limits.CpuShares;

        public bool Remove(string path) => Shares.Remove(path);
    }
}
