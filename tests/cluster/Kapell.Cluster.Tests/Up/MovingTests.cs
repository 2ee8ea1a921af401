using Kapell.Base;
using Kapell.Cli.Up;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Runtime;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>The commands and settings for those who come from k3s.</summary>
public sealed class MovingTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("kapell-moving-").FullName;

    private ClusterLayout Layout => new(Path.Combine(_folder, "data"));

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public async Task The_files_of_k3s_become_a_configuration_that_is_accepted()
    {
        Write("config.yaml", """
            token: hunter2
            node-name: old
            tls-san: a.example,<changeme>
            write-kubeconfig-mode: 0644
            flannel-backend: wireguard-native
            service-cidr: [10.43.0.0/16, 'fd02::/112']
            cluster-cidr: 10.42.0.0/16,fd01::/56
            kube-apiserver-arg: [--oidc-client-id=it's, etcd-prefix=/a, 'oidc-issuer-url=https://a.example']
            kube-scheduler-arg: bind-address=0.0.0.0
            kube-controller-manager-arg: bind-address=0.0.0.0
            kube-proxy-arg: metrics-bind-address=0.0.0.0:10249
            disable: [servicelb]
            """);
        Write("config.yaml.d/1.yaml", "node-name: new\ndisable+: [local-storage]");
        Write("registries.yaml", """
            mirrors: {docker.io: {endpoint: ['https://m.example', 'https://me:hunter2@n.example']}}
            configs: {m.example: {auth: {password: hunter2}, tls: {insecure_skip_verify: true}}}
            """);
        string printed = await RunAsync(0, "config", "--from-k3s", _folder);
        Assert.DoesNotContain("hunter2", printed, StringComparison.Ordinal);
        Contains(printed, "line 1: token: not needed", "line 2: node-name: not needed", "line 3: tls-san: left out",
            "line 5: flannel-backend: no equivalent", "kube-apiserver-arg[1]: left out", "auth.password: no equivalent");
        UpOptions up = Parse("--config", Write("ours.yaml", printed));
        ClusterOptions cluster = up.Cluster;
        Assert.Equal(("new", "0.0.0.0", "10.43.0.0/16,fd02::/112"), (cluster.NodeName, cluster.MetricsAddress, cluster.ServiceCidr));
        Assert.Equal(["a.example", "loadbalancer", "local-path", "traefik", "kapell=traefik"],
            cluster.TlsNames.Concat(cluster.Disabled).Concat(cluster.IngressClasses));
        Assert.Equal(["it's", "https://a.example"], cluster.ComponentFlags.Select(static flag => flag.Value));
        Assert.Equal((UnixFileMode)0b110_100_100, cluster.KubeconfigAccess?.Mode);
        Assert.EndsWith("  skip_verify = true\n", new RegistryHosts(Layout, up.Runtime, 1).Toml("docker.io"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("disable: [servicelb]")]
    [InlineData("node-label: [svccontroller.k3s.cattle.io/enablelb=false]")]
    public async Task A_translation_opens_no_more_ports_than_k3s(string line)
    {
        Write("config.yaml", line + "\nkube-scheduler-arg: bind-address=0.0.0.0");
        ClusterOptions cluster = Parse("--config", Write("ours.yaml", await RunAsync(0, "config", "--from-k3s", _folder))).Cluster;
        Assert.Equal(["127.0.0.1"], cluster.IngressAddresses);
        Assert.Equal((false, ""), (cluster.Runs("loadbalancer"), cluster.MetricsAddress));
    }

    [Theory]
    [InlineData("spec: {runtimeClassName: nvidia}", "RuntimeClass nvidia")]
    [InlineData("env: [{name: KUBERNETES_SERVICE_PORT, value: '6444'}]", "127.0.0.1:6443")]
    [InlineData("values: 'k8sServicePort: 6444'", "127.0.0.1:6443")]
    [InlineData("port: 6444", null)]
    [InlineData("nodeSelector: {node-role.kubernetes.io/master: 'true'}", "label node-role.kubernetes.io/master")]
    [InlineData("nodeSelector: {node-role.kubernetes.io/control-plane: ''}", "--node-label")]
    [InlineData("nodeSelector: {node-role.kubernetes.io/control-plane: 'true'}", null)]
    [InlineData("matchExpressions: [{key: node-role.kubernetes.io/master}]", "no node has")]
    [InlineData("matchExpressions: [{key: node-role.kubernetes.io/master}, {key: node-role.kubernetes.io/control-plane}]", null)]
    [InlineData("hostPath: {path: /run/containerd}", "mount its socket")]
    [InlineData("hostPath: {path: /run/k3s/containerd/containerd.sock}", null)]
    [InlineData("limits: {nvidia.com/gpu: 1}", "--runtime nvidia")]
    [InlineData("repoURL: 'https://example.org/rancher/local-path-provisioner.git'", "--disable local-path")]
    [InlineData("image: pihole/pihole, hostNetwork: true", "port 53")]
    [InlineData("image: pihole/pihole, url: 'https://kube-vip.io/rbac.yaml'", null)]
    [InlineData("roles: [xanmanning.k3s]", "this installs k3s")]
    [InlineData("mountPath: /etc/rancher/ssl", null)]
    [InlineData("chart: longhorn", "csi.kubeletRootDir")]
    [InlineData("chart: longhorn, csi: {kubeletRootDir: /var/lib/kubelet}", null)]
    [InlineData("image: 'example.org/metallb/speaker:1'", "--disable loadbalancer")]
    [InlineData("data: {proxies: 10.42.0.0/16}", "--cluster-cidr")]
    [InlineData("data: {a.override: whoami}", "without the key a.override:1")]
    [InlineData("data: {a.override: rewrite name a.example b.example}", null)]
    public async Task Check_names_what_add_ons_miss(string fields, string? advice)
    {
        string file = Write("a.yaml", $"---\n{{apiVersion: v1, kind: ConfigMap, metadata: {{name: coredns-custom}}, {fields} }}");
        Contains(await RunAsync(advice is null ? 0 : 1, "check", file), advice ?? "0 differences");
    }

    [Fact]
    public async Task Check_reads_values_and_scripts_and_keeps_a_private_class_private()
    {
        Write("values.yaml", "k8sServicePort: 6444");
        Write("install.sh", "# helm install metallb metallb/metallb\nhelm install cni cilium/cilium");
        Write("site.yaml", "apiVersion: networking.k8s.io/v1\nkind: Ingress\nspec: {ingressClassName: tailscale}");
        string said = await RunAsync(1, "check", _folder);
        Contains(said, "values.yaml: there is no API server", "install.sh: cilium needs --disable cni", "install its controller");
        Assert.DoesNotMatch("MetalLB|--ingress-class", said);
    }

    [Fact]
    public async Task A_policy_whose_file_is_missing_stays_with_the_reason()
    {
        Write("config.yaml", "kube-apiserver-arg: [admission-control-config-file=/nowhere]");
        Contains(await RunAsync(0, "config", "--from-k3s", _folder), "a start needs its file", "admission-control-config-file=/nowhere'");
    }

    [Fact]
    public async Task All_problems_of_a_file_are_reported_at_once()
    {
        string file = Write("config.yaml", """
            write-kubeconfig-mode: "0644"
            offline: maybe
            disable: [traefik, servicelb]
            voters: 4
            apiserver-arg: [no-such-flag=1]
            """);
        Contains(await RunAsync(1, "config", "--config", file, "--data-dir", Layout.DataDir), "6 problems", "write kubeconfig-mode",
            "line 2: offline", "called ingress", "called loadbalancer", "line 4: --voters", "no-such-flag");
    }

    [Fact]
    public async Task Check_lists_the_differences_in_files()
    {
        Write("values.yaml", "replicas: 1");
        Write("all.YAML", """
            apiVersion: networking.k8s.io/v1
            kind: Ingress
            metadata:
              name: web
              annotations: {nginx.ingress.kubernetes.io/auth-tls-secret: ca, nginx.ingress.kubernetes.io/limit-rps: '5'}
            spec: {ingressClassName: nginx, defaultBackend: {service: {name: web}}}
            ---
            {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: a}, spec: {storageClassName: longhorn}}
            ---
            {apiVersion: helm.cattle.io/v1, kind: HelmChart, metadata: {name: a}}
            ---
            {apiVersion: batch/v1beta1, kind: CronJob, metadata: {name: a}}
            """);
        Contains(await RunAsync(1, "check", _folder), "--ingress-class nginx", "Ingress default/web: requests get 503", "class longhorn",
            "no Helm controller", "use batch/v1", "not checked", "6 differences in 4 objects");
        Contains(await RunAsync(1, "check", "--ingress-class=nginx", _folder), "5 differences");
        Contains(await RunAsync(0, "check", Write("fine.yaml", "apiVersion: v1\nkind: Service")), "0 differences");
    }

    [Fact]
    public async Task Check_finds_kinds_in_templates_and_prints_no_value_of_other_files()
    {
        Write("inventory.yaml", "password: hunter2");
        Write("route.yaml", "kind: IngressRoute\nmetadata:\n  name: {{ .Release.Name }}\n{{- end }}");
        string printed = await RunAsync(1, "check", _folder);
        Contains(printed, "only Traefik serves the kind IngressRoute", "its first key is password");
        Assert.DoesNotContain("hunter2", printed, StringComparison.Ordinal);
    }

    [Fact]
    public void Volumes_go_to_their_folder_and_are_never_left_behind()
    {
        Directory.CreateDirectory(Layout.Volumes);
        VolumesLink link = new(Layout, Path.Combine(_folder, "disk"));
        link.Ensure();
        Write("data/volumes/pvc-1/file", "");
        link.Ensure();
        Assert.True(File.Exists(Path.Combine(_folder, "disk", "kapell-" + Layout.Id, "pvc-1", "file")));
        Assert.Throws<FlagException>(new VolumesLink(Layout, Path.Combine(_folder, "other")).Ensure);
        Directory.Delete(Path.Combine(_folder, "disk"), recursive: true);
        Assert.Throws<FlagException>(link.Ensure);
        Assert.Throws<FlagException>(new VolumesLink(Layout).CheckRestore);
    }

    [Fact]
    public void A_bind_address_keeps_the_loopback_and_leaves_the_ingress_open()
    {
        ClusterOptions options = Parse("--bind-address=192.0.2.1").Cluster;
        ComponentPlan plan = new(options, Layout, options.NodeIp, "10.244.0.0/16", "10.244.0.0/24");
        Assert.Contains("--listen-client-urls=https://192.0.2.1:2379,https://127.0.0.1:2379", plan.Etcd());
        Contains(string.Join(' ', plan.ApiServer()), "--bind-address=192.0.2.1", "--bind-loopback", "--advertise-address=192.0.2.1");
        Assert.Contains("--bind-address=0.0.0.0", plan.Ingress());
        Assert.Throws<FlagException>(() => Parse("--bind-address=192.0.2.1", "--node-ip=192.0.2.2"));
    }

    private static void Contains(string text, params string[] parts) =>
        Assert.All(parts, part => Assert.True(text.Contains(part, StringComparison.Ordinal), text));

    private static async Task<string> RunAsync(int expected, string command, params string[] args)
    {
        await using StringWriter output = new();
        int code = await Cli.Program.RunAsync(command, args, output, output);
        Assert.True(code == expected, $"exit code {code}: {output}");
        return output.ToString();
    }

    private UpOptions Parse(params string[] flags) => UpOptions.Parse(["--data-dir", Layout.DataDir, .. flags], TextWriter.Null)!;

    private string Write(string name, string text)
    {
        FileInfo file = new(Path.Combine(_folder, name));
        file.Directory?.Create();
        File.WriteAllText(file.FullName, text);
        return file.FullName;
    }
}
