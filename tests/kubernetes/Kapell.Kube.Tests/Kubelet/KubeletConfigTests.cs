using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Kubelet;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Flags;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Node;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

public sealed partial class KubeletConfigTests : IDisposable
{
    private const string Head = "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n";
    private readonly ScratchFolder _folder = new();
    private readonly KubeletFlags _flags = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public void No_flag_and_no_field_of_upstream_is_unknown()
    {
        Assert.Empty(UpstreamNames.Flags.Except(_flags.Table.Flags.Names));
        Assert.Empty(UpstreamNames.Fields.Except(_flags.Table.All.Select(static s => s.Field)));
        Assert.Empty(_flags.Table.All.Select(static s => s.Field).Except([.. UpstreamNames.Fields, ""]));
    }

    [Fact]
    public async Task The_help_of_an_installed_kubelet_names_no_other_flag_and_the_same_switches()
    {
        string program = Environment.GetEnvironmentVariable("KUBELET") ?? Programs.Upstream("kubelet");
        MatchCollection theirs = FlagLine().Matches(await new HostPrograms("").RunAsync(program, ["--help"], default));
        Assert.Equal(["help"], theirs.Select(static m => m.Groups[1].Value).Except(_flags.Table.Flags.Names));
        Assert.All(theirs.Where(static m => !m.Groups[2].Success && m.Groups[1].Value != "help"),
            m => Assert.Equal(FlagKind.Bool, _flags.Table.Flags.KindOf(m.Groups[1].Value)));
    }

    [Fact]
    public void The_file_of_kubeadm_is_read_without_a_note_and_its_zeros_keep_the_defaults()
    {
        KubeletOptions options = Read("""
            authentication: {anonymous: {enabled: false}, webhook: {cacheTTL: 0s, enabled: true}, x509: {clientCAFile: /pki/ca.crt}}
            authorization: {mode: Webhook, webhook: {cacheAuthorizedTTL: 0s, cacheUnauthorizedTTL: 0s}}
            cgroupDriver: systemd
            clusterDNS: [10.96.0.10]
            containerRuntimeEndpoint: ""
            crashLoopBackOff: {}
            evictionPressureTransitionPeriod: 0s
            healthzPort: 10248
            logging: {flushFrequency: 0, options: {json: {infoBufferSize: "0"}, text: {infoBufferSize: "0"}}, verbosity: 0}
            memorySwap: {}
            rotateCertificates: true
            runtimeRequestTimeout: 0s
            staticPodPath: manifests
            syncFrequency: 0s
            """, "--bootstrap-kubeconfig=/b.conf", "--kubeconfig=/k.conf", "--pod-infra-container-image=pause:3.10");
        Assert.Empty(_flags.Notes);
        Assert.Equal(("/pki/ca.crt", true, 10248, _folder["manifests"]),
            (options.ClientCaFile, options.SystemdCgroups, options.HealthPort, options.StaticPodDir));
        Assert.Equal(new ApiAccess
        {
            Kubeconfig = "/k.conf", BootstrapKubeconfig = "/b.conf", RotatesCertificate = true, CertificateDir = "/var/lib/kubelet/pki",
        }, options.Api);
        Assert.Equal(("unix:///run/containerd/containerd.sock", 120, 300),
            (options.RuntimeEndpoint, options.RuntimeTimeout.TotalSeconds, options.Eviction.TransitionPeriod.TotalSeconds));
    }

    [Fact]
    public void Drop_ins_override_the_file_by_key_and_flags_override_both()
    {
        _folder.Write("d/20.conf", Head + "maxPods: 3\nkubeReserved: {cpu: null}\nclusterDNS: [10.0.0.3]");
        _folder.Write("d/10.conf", Head + "maxPods: 2\nport: 2\nkubeReserved: {pid: '7'}");
        _folder.Write("d/30.yaml", "ignored");
        KubeletOptions options = Read("maxPods: 1\nport: 1\nkubeReserved: {cpu: 1, memory: 1Ki}\nclusterDNS: [10.0.0.1]",
            "--config-dir=" + _folder["d"], "--port=4");
        Assert.Equal((3, 4), (options.MaxPods, options.Port));
        Assert.Equal(new Dictionary<string, decimal> { ["memory"] = 1024, ["pid"] = 7 }, options.Reserved);
        Assert.Equal(["10.0.0.3"], options.ClusterDns);
    }

    [Fact]
    public void Zero_is_a_value_where_upstream_has_a_pointer()
    {
        KubeletOptions options = Read("healthzPort: 0\nresolvConf: ''\nevictionHard: {}\nmaxPods: 0\nregisterNode: false");
        Assert.Equal((0, "", 110, false), (options.HealthPort, options.ResolvConf, options.MaxPods, options.RegisterNode));
        Assert.Empty(options.Eviction.Thresholds.All);
    }

    [Fact]
    public void Configz_shows_the_file_and_can_be_read_as_one()
    {
        JsonObject given = JsonNode.Parse("""
            {"evictionSoft": {"memory.available": "1Gi"}, "evictionSoftGracePeriod": {"memory.available": "1m"}, "maxPods": 7,
             "registerWithTaints": [{"key": "a", "value": "b", "effect": "NoSchedule"}], "syncFrequency": "30s",
             "shutdownGracePeriodByPodPriority": [{"priority": 10, "shutdownGracePeriodSeconds": 5}],
             "reservedMemory": [{"numaNode": 1, "limits": {"memory": "1Gi"}}], "crashLoopBackOff": {"maxContainerRestartPeriod": "2s"}}
            """)!.AsObject();
        static string Yaml(JsonObject json) => string.Concat(json.Select(static f => $"{f.Key}: {f.Value!.ToJsonString()}\n"));
        KubeletOptions options = Read(Yaml(given));
        JsonObject shown = _flags.Table.Configuration();
        Assert.All(given, f => Assert.Equal(f.Value!.ToJsonString(), shown[f.Key]!.ToJsonString()));
        Assert.Equal([new ShutdownStage(10, TimeSpan.FromSeconds(5))], options.ShutdownStages);

        KubeletFlags again = new();
        again.Parse(["--config=" + _folder.Write("again.yaml", Head + Yaml(shown))]);
        Assert.Equal(shown.ToJsonString(), again.Table.Configuration().ToJsonString());
    }

    [Fact]
    public void Settings_that_are_unknown_or_have_no_effect_are_noted()
    {
        Read("maxPod: 3\nhairpinMode: none\ncgroupsPerQOS: true", "--max-open-files=9", "--runonce=false");
        Assert.Collection(_flags.Notes,
            static n => Assert.StartsWith("--max-open-files has no effect: ", n, StringComparison.Ordinal),
            static n => Assert.EndsWith("line 3: maxPod: unknown field; did you mean maxPods?", n, StringComparison.Ordinal),
            static n => Assert.Contains("hairpinMode has no effect: ", n, StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("staticPodURL: http://a", "staticPodURL: the value is refused: static pods come only from")]
    [InlineData("cgroupsPerQOS: false", "cgroupsPerQOS: the value is refused")]
    [InlineData("maxPods: many", "line 3: maxPods: must be a number, not a string")]
    [InlineData("maxPods: {a: 1}", "must be a number, not an object")]
    [InlineData("evictionHard: [a]", "must be an object")]
    [InlineData("authentication: 1", "must be an object")]
    [InlineData("authentication: {anonymous: {enabled: ''}}", "authentication.anonymous.enabled: must be true or false")]
    [InlineData("authentication: {x509: {clientCAFile: []}}", "clientCAFile: must be a string")]
    [InlineData("registerWithTaints: [{key: [a], effect: NoSchedule}]", "registerWithTaints[0].key: must be a string")]
    [InlineData("port: 70000", "is not a port")]
    [InlineData("evictionSoft: {memory.available: 1Gi}", "needs a duration")]
    [InlineData("imageGCLowThresholdPercent: 90", "must be below")]
    [InlineData("cpuManagerPolicy: static", "needs reserved CPU")]
    [InlineData("cpuManagerPolicyOptions: {align-by-socket: 'true'}", "align-by-socket is refused")]
    [InlineData("enforceNodeAllocatable: [kube-reserved]", "needs --kube-reserved-cgroup")]
    [InlineData("shutdownGracePeriodCriticalPods: 5s", "from 0s to --shutdown-grace-period")]
    [InlineData("a: [", "config.yaml")]
    public void A_wrong_field_is_refused_with_the_reason(string yaml, string reason) =>
        Assert.Contains(reason, Assert.Throws<FlagException>(() => Read(yaml)).Message, StringComparison.Ordinal);

    [Theory]
    [InlineData("", 900)]
    [InlineData("--kube-reserved=memory=200Mi --eviction-hard=memory.available<10%", 700)]
    [InlineData("--eviction-hard=nodefs.available<1%", 1000)]
    [InlineData("--eviction-hard=nodefs.available<1% --merge-default-eviction-settings", 900)]
    [InlineData("--experimental-allocatable-ignore-eviction", 1000)]
    public void Allocatable_is_capacity_less_reserved_and_the_hard_threshold(string flags, int mebibytes) => Assert.Equal(
        mebibytes << 20, NodeObject.Allocatable(Read("", flags.Split(' ')),
            new MachineInfo { MemoryBytes = 1000 << 20, Cpus = 1, StorageBytes = 1, OomScoreMin = 0 }, "memory"));

    [Theory]
    [InlineData("/", "")]
    [InlineData("/a/b/", "/a/b")]
    [InlineData("a", "/a")]
    public void The_cgroup_root_begins_at_the_hierarchy(string given, string root) =>
        Assert.Equal(root, Read("", "--cgroup-root=" + given).CgroupRoot);

    [Fact]
    public void The_machine_is_checked_as_the_flags_demand()
    {
        _folder.Write("proc/swaps", "Filename\n/swap file");
        _folder.Write("proc/self/oom_score_adj", "0");
        MachineChecks checks = new(new TestLog(), _folder.Path);
        KubeletOptions options = Read("cgroupDriver: systemd");
        string Refusal(KubeletOptions strict) => Assert.Throws<KubeletStartException>(() => checks.Fit(strict, null)).Message;
        Assert.Contains("swapoff", Refusal(options with { RefusesSwap = true }), StringComparison.Ordinal);
        Assert.Contains("version 1", Refusal(options with { RefusesCgroupV1 = true }), StringComparison.Ordinal);
        Assert.Contains("vm.overcommit_memory=1", Refusal(options with { ChecksKernel = true }), StringComparison.Ordinal);
        Assert.False(checks.Fit(options, null).SystemdCgroups);
        Assert.Equal("-999", File.ReadAllText(_folder["proc/self/oom_score_adj"]));
        Directory.CreateDirectory(_folder["run/systemd/system"]);
        Assert.True(checks.Fit(options, null).SystemdCgroups);
        Assert.False(checks.Fit(options, runtimeWantsSystemd: false).SystemdCgroups);
    }

    [GeneratedRegex(@"^ +(?:-., )?--([a-z0-9-]+)( \S+)?  ", RegexOptions.Multiline)]
    private static partial Regex FlagLine();

    private KubeletOptions Read(string yaml, params string[] flags) =>
        _flags.Parse(["--config=" + _folder.Write("config.yaml", Head + yaml), "--node-ip=192.0.2.1", .. flags]);
}
