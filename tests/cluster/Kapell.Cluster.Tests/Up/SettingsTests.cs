using Kapell.Base;
using Kapell.Cli.Up;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Servers;
using Kapell.Machinery;
using Kapell.Node.Runtime;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class SettingsTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("kapell-settings-").FullName;

    private string FileName => Path.Combine(_folder, "config.yaml");

    private ClusterLayout Layout => new(_folder);

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public void A_flag_wins_over_the_file_and_the_file_over_what_was_saved()
    {
        Start("", "--secure-port=1", "--etcd-port=2", "--kubelet-arg=kube-reserved=cpu=1,memory=1Gi", "--kubelet-arg=max-pods=7");
        ClusterOptions next = Start("secure-port: 3\netcd-peer-port: 4\n", "--etcd-peer-port=5").Cluster;
        Assert.Equal((3, 2, 5), (next.SecurePort, next.EtcdPort, next.EtcdPeerPort));
        Assert.Equal(["--kube-reserved=cpu=1,memory=1Gi", "--max-pods=7"], next.ComponentFlags.Select(static f => $"{f}"));
        Assert.Equal(FileName + ": line 1", next.InForce.Single(static s => s.Name == "secure-port").From);
        next = Start("", "--kubelet-arg=").Cluster;
        Assert.Equal((6443, 0), (next.SecurePort, next.ComponentFlags.Count));
    }

    [Theory]
    [InlineData("service-cidr: 10.50.0.0/16", "this cluster has 10.96.0.0/12")]
    [InlineData("service-cidr: 10.96.0.0/16", "this cluster has 10.96.0.0/12")]
    [InlineData("cluster-cidr: 10.60.0.0/16", "this cluster has 10.244.0.0/16")]
    [InlineData("secure-prot: 1", "secure-prot")]
    [InlineData("enable-admission-plugins: [AlwaysPullImage]", "\"AlwaysPullImage\" is unknown")]
    [InlineData("apiserver-arg: {token-auth-file: /nowhere}", "/nowhere")]
    [InlineData("apiserver-arg: {audit-policy-file: /etc/passwd}", "/etc/passwd")]
    [InlineData("apiserver-arg: {goaway-chance: 1}", "greater than 0.02")]
    [InlineData("controller-manager-arg: {controllers: nosuch}", "nosuch")]
    [InlineData("etcd-arg: {heartbeat-interval: 5000}", "--election-timeout")]
    [InlineData("metrics-address: 198.51.100.77", "cannot listen on 198.51.100.77")]
    [InlineData("scheduler-arg: {config: /nowhere}", "/nowhere")]
    [InlineData("apiserver-arg: {service-account-key-file: '/etc/passwd,/etc/group', peer-ca-file: /nowhere}", "accepted")]
    [InlineData("enable-admission-plugins: [AlwaysPullImages]", "accepted")]
    [InlineData("cluster-cidr: 10.244.0.0/15", "accepted")]
    public async Task The_settings_of_the_next_start_are_checked_against_the_cluster(string file, string verdict)
    {
        Start("");
        Directory.CreateDirectory(Layout.Etcd);
        File.WriteAllText(Layout.PodNetworkFile, "10.244.0.0/16\n");
        File.WriteAllText(Layout.ConfFile("service-cidr"), "10.96.0.0/12\n");
        File.WriteAllText(FileName, file);
        Assert.Contains(verdict, await ConfigCommand.FaultOfNextStartAsync(Layout, TimeProvider.System) ?? "accepted");
    }

    [Fact]
    public async Task Flags_that_need_each_other_are_not_blamed_for_a_third()
    {
        string[] flags = ["oidc-issuer-url=https://a.example", "oidc-ca-file=/nowhere", "oidc-client-id=a"];
        SettingValue[] items = [new("data-dir", _folder, ""), .. flags.Select(static flag => new SettingValue("apiserver-arg", flag, ""))];
        Assert.Equal(flags[1], Assert.Single(await SettingsCheck.RefusalsAsync(items, TimeProvider.System)).Key.Text);
    }

    [Fact]
    public void A_joining_server_gets_the_shared_settings_of_the_file()
    {
        Start("tls-san: [K8s.example.org, '::1']\nnode-label: [a=b]\n");
        Assert.Equal(["tls-san"], ClusterState.Read(Layout).Flags.Keys);
    }

    [Fact]
    public void Mending_a_cluster_needs_neither_its_file_nor_what_that_names()
    {
        DirectoryInfo manifests = Directory.CreateDirectory(Path.Combine(_folder, "apply"));
        Start("apply: apply\netcd-port: 7\napiserver-arg: {oidc-ca-file: /a, audit-log-path: /b}");
        manifests.Delete();
        File.WriteAllText(FileName, "[");
        Assert.Equal(7, UpOptions.AsLastStarted(Layout).EtcdPort);
        Assert.Equal(["/a"], ClusterState.Read(Layout).NamedFiles());
        Assert.DoesNotContain("config", UpOptions.Parse(["--data-dir", _folder, "--config="], TextWriter.Null)!.Cluster.KeptFlags.Keys);
    }

    [Fact]
    public void Fields_of_the_kubelet_and_maps_become_flags() => Assert.Equal(
        ["--feature-gates=A=true,B=false", "--max-pods=250", "--eviction-hard=memory.available<1Gi", "--anonymous-auth=false",
            "--allowed-unsafe-sysctls=net.*,kernel.msg*"],
        Start("""
            kubelet-arg:
              maxPods: 250
              evictionHard: {memory.available: 1Gi}
              authentication: {anonymous: {enabled: false}}
              allowedUnsafeSysctls: ["net.*", "kernel.msg*"]
            apiserver-arg: {feature-gates: {A: true, B: false}}
            """).Cluster.ComponentFlags.Select(static f => $"{f}"));

    [Theory]
    [InlineData("tls-sans: [a]", "line 1: tls-sans")]
    [InlineData("offline: maybe", "line 1: offline")]
    [InlineData("detach: true", "line 1: detach")]
    [InlineData("voters: 3\nvoters: 5", "duplicate key")]
    [InlineData("node-label: {v: 1.10}", "put it in quotes")]
    [InlineData("\nnode-taint: [a=b]", "line 2: --node-taint \"a=b\": write it like")]
    [InlineData("tls-san: [\"a:6443\"]", "without a port")]
    [InlineData("service-cidr: 10.0.0.0", "not a CIDR")]
    [InlineData("dns-domain: {svc.cluster.local: 192.0.2.1}", "answers for cluster.local")]
    [InlineData("dns-domain: {corp: ns.corp}", "corp.example=192.0.2.53")]
    [InlineData("registry-mirror: {docker.io: \"https://u:p@m.example\"}", "--registry-auth")]
    [InlineData("registry-mirror: {../../x: \"https://m.example\"}", "is not a host")]
    [InlineData("registry-auth: config.yaml", "is not JSON")]
    [InlineData("runtime: [absent]", "no program absent")]
    [InlineData("containerd-setting: {cri: {registry: {config_path: /a}}}", "use --registry-mirror")]
    [InlineData("containerd-setting: ['\"root\"=/a']", "root\" is refused")]
    [InlineData("kubelet-arg: {featureGates: {A: true}}", "would have no effect")]
    [InlineData("kubelet-arg: {maxPods: 500}", "253 addresses")]
    [InlineData("kubelet-arg: {maxPod: 5}", "unknown flag: --maxPod")]
    [InlineData("kubelet-arg: {clusterDomain: a}", "cluster-domain is refused")]
    [InlineData("apiserver-arg: [--etcd_servers=a]", "etcd-servers is refused")]
    [InlineData("apiserver-arg: {authorization-mode: AlwaysAllow}", "Node and RBAC")]
    [InlineData("etcd-arg: [force-new-cluster]", "recover and restore")]
    [InlineData("scheduler-arg: {kubeconfig: /a}", "kubeconfig is refused")]
    [InlineData("proxy-arg: {nothing: 1}", "unknown flag")]
    public async Task A_wrong_setting_is_refused_with_its_place(string content, string reason)
    {
        Exception e = await Assert.ThrowsAnyAsync<Exception>(async () =>
        {
            UpOptions options = Start(content);
            await UpCommand.CheckStartAsync(options.Cluster, options.Settings, TimeProvider.System);
        });
        Assert.True(e is FlagException or UpException, $"{e}");
        Assert.StartsWith(FileName, e.Message, StringComparison.Ordinal);
        Assert.Contains(reason, e.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Each_component_takes_a_flag_and_an_issuer_is_added_before_the_usual_one()
    {
        UpOptions options = Start("""
            etcd-arg: {quota-backend-bytes: 1000000}
            apiserver-arg: {service-account-issuer: "https://a.example", audit-log-maxage: 7}
            controller-manager-arg: {node-monitor-grace-period: 20s}
            scheduler-arg: {profiling: false}
            kubelet-arg: {podPidsLimit: 100}
            proxy-arg: {masquerade-all: true}
            """);
        await UpCommand.CheckStartAsync(options.Cluster, options.Settings, TimeProvider.System);
        Assert.Equal(
            ["--service-account-issuer=https://a.example", "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
                "--audit-log-maxage=7"],
            new ComponentPlan(options.Cluster, Layout, "", "", "").ApiServer()
                .Where(static a => a.Contains("issuer", StringComparison.Ordinal) || a.Contains("maxage", StringComparison.Ordinal)));
    }

    [Fact]
    public void Registries_get_their_files_and_lose_them_but_a_persons_file_stays()
    {
        string hosts = RegistryHosts.FolderOf(Layout), own = Path.Combine(hosts, "mine.example/hosts.toml");
        Directory.CreateDirectory(Path.GetDirectoryName(own)!);
        File.WriteAllText(own, "server = 'http://mine.example'");
        new RegistryHosts(Layout, Start("""
            registry-mirror: {"*": "http://all.example", index.docker.io: ["https://a.example/v2/hub"]}
            plain-http-registry: ["plain.example:5000"]
            """).Runtime, 7).Write();
        Assert.Equal(["[host.\"http://127.0.0.1:7\"]", "[host.\"https://a.example/v2/hub\"]", "  override_path = true",
            "[host.\"http://all.example\"]"],
            File.ReadLines(Path.Combine(hosts, "docker.io/hosts.toml")).Skip(1)
                .Where(static l => !l.Contains("pull", StringComparison.Ordinal)));
        Assert.Contains("server = \"http://plain.example:5000\"", File.ReadLines(Path.Combine(hosts, "plain.example:5000/hosts.toml")));
        new RegistryHosts(Layout, Start("pull-images: false").Runtime, 7).Write();
        Assert.Equal(["_default", "mine.example"], Directory.GetDirectories(hosts).Select(Path.GetFileName).Order(StringComparer.Ordinal));
        Assert.Throws<UpException>(new RegistryHosts(Layout, Start("plain-http-registry: [mine.example]").Runtime, 7).Write);
    }

    [Fact]
    public void A_setting_of_containerd_replaces_the_usual_one_and_text_stays_text()
    {
        string toml = new ContainerdConfig(Layout, new NodePrograms("containerd", "runc", "/cni"),
            Start("", "--containerd-setting=cri.sandbox_image=a\"b", "--runtime=other=/bin/sh").Runtime).Toml();
        Assert.Equal(["  sandbox_image = \"a\\u0022b\""],
            toml.Split('\n').Where(static l => l.Contains("sandbox_image", StringComparison.Ordinal)));
        Assert.Contains("runtimes.other.options]\n  SystemdCgroup = false\n  BinaryName = \"/bin/sh\"\n", toml, StringComparison.Ordinal);
    }

    [Fact]
    public void Pulls_from_the_clusters_own_ranges_take_no_proxy() =>
    Assert.Equal("a.example,10.96.0.0/12", ContainerdConfig.ProxyVariables(
        static name => name switch { "https_proxy" => "http://p", "no_proxy" => "a.example", _ => null }, ["10.96.0.0/12"])["NO_PROXY"]);

    [Theory]
    [InlineData("2026-01-01T00:00:00Z", "True", "", "its kubelet has not reported yet")]
    [InlineData("2026-01-01T00:00:09Z", "True", "", null)]
    [InlineData("2026-01-01T00:00:09Z", "False", "container runtime network not ready: no CNI", null)]
    [InlineData("2026-01-01T00:00:09Z", "False", "container runtime is down", "container runtime is down")]
    public void Ready_means_now(string beat, string status, string message, string? why)
    {
        static KubeObject Node(string beat, string status, string message) => new(System.Text.Encoding.UTF8.GetBytes(
            $$"""{"status":{"conditions":[{"type":"Ready","status":"{{status}}","lastHeartbeatTime":"{{beat}}","message":"{{message}}"}]} }"""));
        NodeReadiness readiness = new(Node("2026-01-01T00:00:00Z", "True", ""), new DateTimeOffset(2026, 1, 1, 0, 0, 8, TimeSpan.Zero),
            false);
        Assert.Equal(why, readiness.WhyNot(Node(beat, status, message)));
    }

    /// <summary>Parses a start with this file, and saves its flags as a machine does once it is ready.</summary>
    private UpOptions Start(string file, params string[] flags)
    {
        File.WriteAllText(FileName, file);
        UpOptions options = UpOptions.Parse(["--data-dir", _folder, "--config", FileName, .. flags], TextWriter.Null)!; // null for --help
        Directory.CreateDirectory(Layout.Conf);
        new KeptFlags(Layout).Write(options.Cluster.KeptFlags, options.Cluster.InForce);
        return options;
    }
}
