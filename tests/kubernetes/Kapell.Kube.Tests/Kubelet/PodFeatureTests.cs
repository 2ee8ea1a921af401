using System.Text.Json;
using Kapell.Core.Pods;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Simulation;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests that the kubelet either implements a pod's feature or refuses the pod with a reason.</summary>
[Collection(nameof(SteppedTime))]
public sealed class PodFeatureTests
{
    private const string Container = """{"name":"a","image":"busybox"}""";

    [Theory]
    [InlineData("""{"hostUsers":false}""", "UserNamespacesUnsupported")]
    [InlineData("""{"os":{"name":"windows"}}""", "PodOSNotSupported")]
    [InlineData("""{"os":{"name":"linux"}}""", null)]
    [InlineData("""{"securityContext":{"supplementalGroupsPolicy":"Strict"}}""", "SupplementalGroupsPolicyNotSupported")]
    [InlineData("""{"securityContext":{"supplementalGroupsPolicy":"Merge"}}""", null)]
    [InlineData("""{"securityContext":{"appArmorProfile":{"type":"RuntimeDefault"}}}""", "AppArmor")]
    [InlineData("""{"securityContext":{"appArmorProfile":{"type":"Unconfined"}}}""", null)]
    [InlineData("""{"securityContext":{"seLinuxOptions":{"type":"spc_t"}}}""", null)]
    public void A_node_refuses_what_it_cannot_do(string spec, string? reason)
    {
        string whole = spec == "{}" ? spec : spec[..^1] + ""","containers":[""" + Container + "]}";
        FeatureAdmission bare = new(new RuntimeAbilities(), () => false);
        Assert.Equal(reason, bare.Refuse(PodFixtures.Pod(whole))?.Reason);
    }

    [Fact]
    public async Task A_refused_pod_shows_the_reason_and_no_containers()
    {
        await using KubeletFixture kubelet = new();
        Pod pod = PodFixtures.Pod("""{"os":{"name":"windows"},"containers":[""" + Container + "]}");
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(pod) == "Failed");
        Assert.Equal("PodOSNotSupported", kubelet.Status(pod).Text("reason"));
        Assert.True(kubelet.Log.Has("default/web: Warning PodOSNotSupported: ")); // the refusal is also an event
        Assert.False(kubelet.Status(pod).Has("containerStatuses"));
    }

    [Fact]
    public void The_runtime_gets_SELinux_labels_profiles_and_groups()
    {
        Pod pod = PodFixtures.Pod("""
            {"securityContext":{"seLinuxOptions":{"level":"s0"},"appArmorProfile":{"type":"Localhost","localhostProfile":"all"},"supplementalGroupsPolicy":"Strict"},
             "containers":[{"name":"a"},{"name":"b","securityContext":{"seLinuxOptions":{"type":"t"},"appArmorProfile":{"type":"Unconfined"}}}]}
            """);
        LinuxContainerSecurityContext a = SecuritySettings.For(pod, pod.Containers[0], null, "");
        LinuxContainerSecurityContext b = SecuritySettings.For(pod, pod.Containers[1], null, "");
        Assert.Equal(("s0", "all", SupplementalGroupsPolicy.Strict),
            (a.SelinuxOptions.Level, a.Apparmor.LocalhostRef, a.SupplementalGroupsPolicy));
        Assert.Equal(("t", SecurityProfile.Types.ProfileType.Unconfined), (b.SelinuxOptions.Type, b.Apparmor.ProfileType));
    }

    /// <summary>
    /// The expected value lists the seccomp profiles of three containers: one without a profile, one with its own, and a privileged one.
    /// </summary>
    [Theory]
    [InlineData(false, "{}", "Unconfined Localhost Unconfined")]
    [InlineData(true, "{}", "RuntimeDefault Localhost Unconfined")]
    [InlineData(true, """{"seccompProfile":{"type":"Unconfined"}}""", "Unconfined Localhost Unconfined")]
    public void Containers_without_a_seccomp_profile_get_the_nodes_default(bool byDefault, string context, string expected)
    {
        Pod pod = PodFixtures.Pod($$"""
            {"securityContext":{{context}},"containers":[{"name":"a"},{"name":"b","securityContext":{"seccompProfile":{"type":"Localhost","localhostProfile":"x"} } },
            {"name":"c","securityContext":{"privileged":true} }]}
            """);
        Assert.Equal(expected, string.Join(' ',
            pod.Containers.Select(c => SecuritySettings.For(pod, c, null, "", byDefault).Seccomp.ProfileType)));
    }

    [Fact]
    public void Pod_level_limits_apply_to_containers_without_their_own()
    {
        Pod pod = PodFixtures.Pod("""
            {"resources":{"requests":{"cpu":"2"},"limits":{"cpu":"3","memory":"1000"}},
             "containers":[{"name":"a"},{"name":"b","resources":{"requests":{"cpu":"1"},"limits":{"cpu":"1","memory":"10"}}}]}
            """);
        Assert.Equal(new PodLimits(2048, 300_000, 1000, 100), ResourceSettings.ForPod(pod, pidsMax: 100));
        Assert.Equal(2, ResourceSettings.Request(pod, "cpu"));
        LinuxContainerResources a = ResourceSettings.For(pod, pod.Containers[0], 0, -1000);
        LinuxContainerResources b = ResourceSettings.For(pod, pod.Containers[1], 0, -1000);
        Assert.Equal((300_000, 1000, 3072), (a.CpuQuota, a.MemoryLimitInBytes, a.CpuShares));
        Assert.Equal((100_000, 10, 1024), (b.CpuQuota, b.MemoryLimitInBytes, b.CpuShares));
    }

    [Theory]
    [InlineData("Enabled", true, true)]
    [InlineData("Enabled", false, null)]
    [InlineData("IfPossible", true, true)]
    [InlineData("IfPossible", false, false)]
    [InlineData("Disabled", true, false)]
    public async Task A_mount_is_recursively_read_only_if_the_runtime_supports_it(string asked, bool able, bool? expected)
    {
        await using KubeletFixture kubelet = new();
        if (able)
        {
            kubelet.Services.RuntimeAbilities.Update(await kubelet.Cri.Runtime.StatusAsync(new StatusRequest()), new VersionResponse());
        }

        Pod pod = PodFixtures.Simple(
            extra: $$""","volumeMounts":[{"name":"v","mountPath":"/v","readOnly":true,"recursiveReadOnly":"{{asked}}"}]""");
        Task<IReadOnlyList<Mount>> Mounts() => kubelet.Services.Mounts.ForAsync(
            pod, pod.Containers[0], new Dictionary<string, string> { ["v"] = "/x" }, new Dictionary<string, string>(),
            TestContext.Current.CancellationToken);
        if (expected is null)
        {
            Assert.Contains("not supported by the runtime", (await Assert.ThrowsAsync<StartException>(Mounts)).Message,
                StringComparison.Ordinal);
            return;
        }

        Assert.Equal(expected, Assert.Single(await Mounts()).RecursiveReadOnly);
    }

    [Theory]
    [InlineData("""{}""", "Never", 1, false)]
    [InlineData("""{"restartPolicy":"Always"}""", "Never", 0, true)]
    [InlineData("""{"restartPolicy":"Never"}""", "Always", 1, false)]
    [InlineData("""{"restartPolicy":"Never","restartPolicyRules":[{"action":"Restart","exitCodes":{"operator":"In","values":[42]}}]}""",
        "Never", 42, true)]
    [InlineData("""{"restartPolicy":"Never","restartPolicyRules":[{"action":"Restart","exitCodes":{"operator":"In","values":[42]}}]}""",
        "Never", 1, false)]
    [InlineData("""{"restartPolicy":"Never","restartPolicyRules":[{"action":"Restart","exitCodes":{"operator":"NotIn","values":[42]}}]}""",
        "Never", 1, true)]
    public void A_containers_own_rules_come_before_the_pods_policy(string container, string policy, int code, bool again) =>
        Assert.Equal(again, ContainerRestarts.After(JsonElement.Parse(container), policy, code));

    [Fact]
    public async Task A_container_with_its_own_rules_runs_again_in_a_pod_that_never_restarts()
    {
        await using KubeletFixture kubelet = new(new SimulationRules().ForImage("busybox", "after=1s,exit=42"));
        Pod pod = PodFixtures.Simple("Never",
            ""","restartPolicy":"Never","restartPolicyRules":[{"action":"Restart","exitCodes":{"operator":"In","values":[42]}}]""");
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => kubelet.ContainerStatus(pod).Long("restartCount") == 1);
        Assert.Equal("Running", kubelet.Phase(pod));
    }

    [Fact]
    public async Task A_running_container_is_resized_in_place()
    {
        await using KubeletFixture kubelet = new();
        static Pod With(string cpu, string policy = "") =>
            PodFixtures.Simple(extra: $$""","resources":{"requests":{"cpu":"{{cpu}}"} }{{policy}}""");
        kubelet.Agent.Update(With("1"));
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(With("1")) == "Running");
        kubelet.Agent.Update(With("2"));
        string Has() => kubelet.ContainerStatus(With("2")).Get("allocatedResources").Text("cpu");
        await kubelet.Clock.UntilAsync(() => Has() == "2");
        Assert.Equal(0, kubelet.ContainerStatus(With("2")).Long("restartCount"));

        kubelet.Agent.Update(With("1000"));
        await kubelet.Clock.UntilAsync(
            () => kubelet.Status(With("2")).Items("conditions")
                .Any(c => c.Text("type") == "PodResizePending" && c.Text("status") == "True"));
        Assert.Equal("2", Has());

        kubelet.Agent.Update(With("3", ""","resizePolicy":[{"resourceName":"cpu","restartPolicy":"RestartContainer"}]"""));
        await kubelet.Clock.UntilAsync(() => Has() == "3");
        Assert.Equal(1, kubelet.ContainerStatus(With("2")).Long("restartCount"));
        Assert.DoesNotContain(kubelet.Status(With("2")).Items("conditions"), c => c.Text("type") == "PodResizePending" && !c.Has("$patch"));
    }
}
