using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Kubelet;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Volumes;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests what a kubelet does differently on machines with cgroup v2, SELinux or another runtime, and after its restart.</summary>
[Collection(nameof(SteppedTime))]
public sealed class RealMachineTests
{
    private static readonly KubeletOptions Options = new() { NodeName = "n1", RootDir = "", PodLogsDir = "", RuntimeEndpoint = "" };

    [Theory]
    [InlineData(true, true, false, "memory.oom.group=1 memory.swap.max=0", 0)]
    [InlineData(true, false, false, "memory.oom.group=1", 0)]
    [InlineData(true, true, true, "memory.swap.max=0", 0)]
    [InlineData(false, true, false, "", 1024)]
    [InlineData(false, false, false, "", 0)]
    public void A_container_gets_no_swap_and_dies_whole(bool unified, bool swap, bool oneProcess, string files, long swapLimit)
    {
        Pod pod = PodFixtures.Simple(extra: ""","resources":{"limits":{"memory":"1Ki"}}""");
        MachineInfo machine = new()
        {
            MemoryBytes = 1 << 30,
            Cpus = 1,
            StorageBytes = 1,
            OomScoreMin = 0,
            HasUnifiedMemory = unified,
            LimitsSwap = swap,
        };
        LinuxContainerResources got = ResourceSettings.For(pod, pod.Containers[0], machine,
            Options with { OomKillsOneProcess = oneProcess });
        Assert.Equal((files, swapLimit),
            (string.Join(' ', got.Unified.Select(static u => $"{u.Key}={u.Value}")), got.MemorySwapLimitInBytes));
    }

    [Theory]
    [InlineData(true, true, "/crio-7.scope")]
    [InlineData(false, true, "/crio-7")]
    [InlineData(true, false, "/cri-containerd-7.scope")]
    public void A_cgroup_has_the_name_that_its_runtime_gives(bool systemd, bool isCriO, string ending) => Assert.EndsWith(
        ending, CgroupPaths.OfContainer(Options with { SystemdCgroups = systemd }, PodFixtures.Simple(), "7", isCriO),
        StringComparison.Ordinal);

    [Theory]
    [InlineData("1.7.24", """{"enableCDI":true}""", true)]
    [InlineData("1.7.24", """{"enableCDI":false}""", false)]
    [InlineData("1.6.20", "{}", false)]
    [InlineData("2.1.0", "{}", true)]
    public void The_status_of_containerd_says_whether_it_injects_devices(string version, string config, bool injects)
    {
        RuntimeAbilities abilities = new();
        abilities.Update(new StatusResponse { Info = { ["config"] = config } },
            new VersionResponse { RuntimeName = "containerd", RuntimeVersion = version });
        Assert.Equal(injects, abilities.InjectsDevices);
    }

    [Theory]
    [InlineData("""{"emptyDir":{}}""", "", true)]
    [InlineData("""{"secret":{}}""", "", true)]
    [InlineData("""{"hostPath":{"path":"/etc"}}""", "", false)]
    [InlineData("""{"persistentVolumeClaim":{"claimName":"c"}}""", "local", true)]
    [InlineData("""{"persistentVolumeClaim":{"claimName":"c"}}""", "hostPath", false)]
    [InlineData("""{"persistentVolumeClaim":{"claimName":"c"}}""", "nfs", false)]
    [InlineData("""{"persistentVolumeClaim":{"claimName":"c","readOnly":true}}""", "local", false)]
    public async Task Only_a_pods_own_volumes_are_relabelled(string volume, string bound, bool relabelled)
    {
        TestObjects objects = new();
        objects.Set(Resources.PersistentVolumeClaims, "c", """{"spec":{"volumeName":"v"}}""");
        objects.Set(Resources.PersistentVolumes, "v", $$"""{"spec":{"{{bound}}":{"path":"/a"} } }""");
        Assert.Equal(relabelled, await new SeLinuxLabels(objects).AppliesAsync(PodFixtures.Simple(), JsonElement.Parse(volume), default));
    }

    [Theory]
    [InlineData("""{"auths":{"https://index.docker.io/v1/":{"auth":"dXNlcjpwdw=="}}}""")]
    [InlineData("""{"auths":{"docker.io":{"auth":"dXNlcjpwdw"},"r.example":{}},"credsStore":"desktop"}""")]
    [InlineData("""{"auths":{"registry-1.docker.io":{"Username":"user","Password":"pw"}}}""")]
    [InlineData("""{"https://index.docker.io/v2/":{"auth":"dXNl\ncjpwdw==\n","email":"a@example.org"}}""")]
    public void The_credentials_of_a_node_are_read_in_each_spelling(string content)
    {
        using ScratchFolder folder = new();
        File.WriteAllText(folder["config.json"], content, new UTF8Encoding(encoderShouldEmitUTF8Identifier: true));
        RegistryKeyring keyring = DockerConfig.Read(folder["config.json"]);
        Assert.Equal([("user", "pw")], keyring.Lookup("team/app:1").Select(static a => (a.Username, a.Password)));
        Assert.Empty(keyring.Lookup("r.example/app:1"));
        Assert.Empty(keyring.Lookup("mirror", ""));
    }

    [Fact]
    public void A_rejected_pod_keeps_its_reason_and_gets_no_containers_after_a_restart()
    {
        Pod pod = PodFixtures.Pod("""{"containers":[{"name":"a","image":"busybox"}]}""",
            status: """{"phase":"Failed","reason":"OutOfcpu","message":"Pod was rejected"}""");
        JsonObject status = PodStatusBuilder.Build(pod, new StatusInputs
        {
            Runtime = RuntimePod.Nothing,
            Verdicts = PodFixtures.NoVerdict,
            Now = PodFixtures.Now,
            StartedAt = PodFixtures.Now,
            Terminated = true,
            Previous = pod.Object.Status,
        });
        Assert.Equal(("OutOfcpu", false), ((string?)status["reason"], status.ContainsKey("containerStatuses")));
    }

    [Fact]
    public async Task A_startup_probe_that_passed_before_a_restart_does_not_run_again()
    {
        await using KubeletFixture kubelet = new();
        Pod pod = PodFixtures.Simple(extra: ""","startupProbe":{"exec":{},"initialDelaySeconds":100000}""");
        kubelet.Services.Probes.Ensure(pod, pod.Containers[0], PodFixtures.Running("a"), "10.0.0.2", true, () => { }, startedBefore: true);
        Assert.True(kubelet.Services.Probes.Verdicts("a-id").Started);
        Assert.Empty(kubelet.Services.Probes.Tallies);
    }
}
