using System.Net;
using System.Net.Sockets;
using System.Text;
using Kapell.Base;
using Kapell.Cli.Up;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery.Settings;
using Kapell.Node.Contexts;
using Kapell.Node.Named;
using Kapell.TestKit;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Development;

public sealed class NamedClusterTests : IDisposable
{
    private readonly TestFolder _folder = new();

    private static CancellationToken Token => TestContext.Current.CancellationToken;

    private ClusterCatalog Catalog => new(_folder.Path);

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task Clusters_created_at_once_share_no_port_and_no_range()
    {
        NamedCluster[] all = await Task.WhenAll(Enumerable.Range(0, 6).Select(n => Task.Run(() => CreateAsync($"c{n}"))));

        Assert.Distinct(all.Select(static c => c.FirstPort));
        Assert.Distinct(all.Select(static c => c.Block).Append("10.160"));
        Assert.Equal(all[3].FirstPort + 3, Options(all[3]).Cluster.SecurePort);
    }

    [Theory]
    [InlineData("null", "docker.io/library/dev:latest")]
    [InlineData("""["app:1"]""", "docker.io/library/app:1")]
    public async Task The_name_of_a_cluster_still_names_an_imported_image_that_has_none(string tags, string image)
    {
        NamedCluster cluster = await CreateAsync("dev");
        Directory.CreateDirectory(cluster.Layout.Conf);
        _folder.Write("image/c.json", "{}");
        _folder.Write("image/manifest.json", $$"""[{"Config":"c.json","RepoTags":{{tags}},"Layers":[]}]""");
        string archive = _folder.PathOf("image.tar");
        await System.Formats.Tar.TarFile.CreateFromDirectoryAsync(_folder.PathOf("image"), archive, includeBaseDirectory: false, Token);
        string[] place = tags == "null" ? ["--data-dir", cluster.Layout.DataDir] : []; // not the machine's shared folder

        Assert.StartsWith($"imported {image}\n", await TestProcess.RunAsync(
            "env", [$"{ClusterCatalog.Variable}={_folder.Path}", Programs.Kapell, "images", "import", archive, "--name", "dev", .. place]));
    }

    [Fact]
    public async Task Only_a_folder_that_its_record_names_is_deleted()
    {
        NamedCluster cluster = await CreateAsync("dev");
        string[] foreign = [_folder.Write("plain/file", ""), _folder.Write("copy/named.json", File.ReadAllText(cluster.Layout.NameFile))];
        Directory.CreateSymbolicLink(_folder.PathOf("link"), cluster.Layout.DataDir);
        Array.ForEach(["plain", "copy", "link"], Catalog.Remove);

        Assert.All(foreign.Append(cluster.Layout.NameFile), static file => Assert.True(File.Exists(file)));
        Assert.Throws<FlagException>(() => Catalog.Remove("../dev"));
        await Assert.ThrowsAsync<UpException>(() => CreateAsync("plain"));

        _folder.Write("dev.kapell-deleted/rest", "of an interrupted deletion");
        Array.ForEach(["dev", "dev"], Catalog.Remove);
        Assert.Empty(Directory.GetFileSystemEntries(_folder.Path, "dev*"));
    }

    [Theory]
    [InlineData("staged", "old")]
    [InlineData("committed", "new")]
    public async Task A_start_finishes_an_interrupted_reset_only_after_its_commit(string stage, string volume)
    {
        NamedCluster cluster = await CreateAsync("dev");
        Directory.CreateDirectory(cluster.Layout.Conf);
        string store = _folder.Write("dev/etcd/file", "");
        _folder.Write("dev/volumes/old", "");
        _folder.Write($"dev/states/{stage}/volumes/new", "");

        await new SavedStates(cluster, TimeProvider.System).PrepareAsync(Token);

        Assert.Equal([volume], Directory.GetFiles(cluster.Layout.Volumes).Select(Path.GetFileName));
        Assert.True(File.Exists(store));
    }

    [Theory]
    [InlineData("created", false)]
    [InlineData("taken over", true)]
    [InlineData("linked by hand", true)]
    [InlineData("of another cluster", true)]
    public async Task Linked_volumes_are_deleted_only_by_the_cluster_that_created_their_folder(string origin, bool stay)
    {
        NamedCluster cluster = await CreateAsync("dev"), other = await CreateAsync("other");
        string disk = _folder.PathOf("disk"), foreign = _folder.Write("disk/foreign", "");
        VolumesLink link = new(cluster.Layout, disk), ofOther = new(other.Layout, disk);
        ofOther.Ensure();
        link.Ensure();
        if (origin != "created")
        {
            File.Delete(cluster.Layout.Volumes);
        }

        if (origin == "taken over")
        {
            link.Ensure();
        }
        else if (origin != "created")
        {
            Directory.CreateSymbolicLink(cluster.Layout.Volumes, origin == "linked by hand" ? disk : ofOther.Current!);
        }

        string file = _folder.Write("dev/volumes/pvc-1/file", "");
        Exception? ofRestore = Record.Exception(new VolumesLink(cluster.Layout).CheckRestore);
        link.DeleteOwn();

        Assert.Equal((stay, true), (File.Exists(file), File.Exists(foreign)));
        Assert.Equal(origin == "of another cluster", ofRestore is UpException);
    }

    [Theory]
    [InlineData("--workers=-1")]
    [InlineData("--port=80")]
    [InlineData("--port=1:2:3")]
    [InlineData("--port=80:80@1")]
    [InlineData("--mount=site:/site")]
    [InlineData("--worker-label=a=b")]
    [InlineData("--node-ip=192.0.2.1")]
    [InlineData("--registry-port=0")]
    public async Task A_wrong_flag_is_refused(string flag)
    {
        NamedCluster cluster = await CreateAsync("dev");
        Assert.Throws<FlagException>(() => Options(cluster, flag));
    }

    [Fact]
    public async Task A_kind_file_becomes_flags_and_names_the_rest()
    {
        KindFile kind = new(SettingsDocument.Parse("kind.yaml", """
            kind: Cluster
            apiVersion: kind.x-k8s.io/v1alpha4
            featureGates: {ImageVolume: true}
            networking: {ipFamily: dual, apiServerPort: 7443, kubeProxyMode: ipvs}
            nodes:
            - {role: worker, image: other, labels: {tier: web}, extraPortMappings: [{containerPort: 53, hostPort: 5353, protocol: udp}]}
            - extraMounts: [{hostPath: ./site, containerPath: /site/, readOnly: true}]
              kubeadmConfigPatches:
              - |
                kind: InitConfiguration
                nodeRegistration: {name: other, kubeletExtraArgs: {node-labels: ingress-ready=true}}
            """u8), "/home");
        NamedCluster cluster = await CreateAsync(kind.Name);
        UpOptions options = Options(cluster, [.. kind.FlagsFor(cluster)]);
        Topology nodes = options.Development.Topology;

        Assert.Equal((7443, 2), (options.Cluster.SecurePort, options.Cluster.ServiceCidr.Split(',').Length));
        Assert.Contains("ingress-ready=true", options.Cluster.NodeLabels);
        Assert.Equal(["node-role.kubernetes.io/control-plane:NoSchedule"], options.Cluster.NodeTaints);
        Assert.Equal(5, options.Cluster.ComponentFlags.Count(static f => $"{f}" == "--feature-gates=ImageVolume=true"));
        Assert.Equal(["tier=web"], nodes.LabelsOf(1));
        Assert.Equal([new PortMapping(new IPEndPoint(IPAddress.Loopback, 5353), 53, IsUdp: true, Node: 1)], nodes.Ports);
        Assert.Equal("/home/site:/site:ro", Assert.Single(nodes.ServerFlags).Value);
        Assert.Matches(@"^.*nodes\[0\]\.image.*\n.*nodeRegistration\.name$", string.Join('\n', kind.Unsupported));
        Assert.Contains("kubeProxyMode", Assert.Single(kind.Warnings));
        Assert.DoesNotContain("5353", string.Concat(kind.FlagsFor(cluster, PortMapping.Parse("5353:53/udp", node: 1))));
    }

    [Fact]
    public async Task A_mapping_of_the_api_server_to_one_address_opens_no_other()
    {
        KindFile kind = new(SettingsDocument.Parse("kind.yaml", """
            kind: Cluster
            apiVersion: kind.x-k8s.io/v1alpha4
            nodes: [{extraPortMappings: [{containerPort: 6443, hostPort: 7443, listenAddress: 192.0.2.5}]}]
            """u8), _folder.Path);
        NamedCluster cluster = await CreateAsync(kind.Name);
        UpOptions options = Options(cluster, [.. kind.FlagsFor(cluster)]);

        Assert.Empty(options.Cluster.TlsNames);
        Assert.Equal([PortMapping.Parse("192.0.2.5:7443:7443", node: 0)], options.Development.Topology.Ports);
    }

    [Fact]
    public async Task A_mount_whose_source_cannot_be_created_is_named()
    {
        string source = _folder.Write("file", "") + "/below";
        UpOptions options = Options(await CreateAsync("dev"), [$"--mount={source}:/site", "--images=" + _folder.Path]);

        UpException refusal = Assert.Throws<UpException>(() => NodeShares.Prepare(options.Cluster, options.Development.Topology, ""));
        Assert.StartsWith($"the source {source} of a mount", refusal.Why);
    }

    [Fact]
    public void A_typed_port_replaces_only_a_mapping_that_cannot_be_opened()
    {
        using TcpListener holder = new(IPAddress.Loopback, 0);
        holder.Start();
        PortMapping typed = PortMapping.Parse("8080:80", node: 0), taken = typed with { Listen = (IPEndPoint)holder.LocalEndpoint };

        Assert.True(typed.Replaces(taken));
        Assert.False(typed.Replaces(taken with { NodePort = 443 }));
        Assert.False(typed.Replaces(PortMapping.Parse("0:80", node: 0)));
    }

    [Fact]
    public async Task The_usual_patches_of_kind_act()
    {
        string tokens = _folder.Write("auth/tokens.csv", "secret,ann,1\n");
        _folder.Write("hosts/b.test/hosts.toml", "server = 'https://b.test'\n[host.'https://cache.test']\n  skip_verify = true\n");
        KindFile kind = new(SettingsDocument.Parse("kind.yaml", """
            kind: Cluster
            apiVersion: kind.x-k8s.io/v1alpha4
            networking: {apiServerPort: 6443}
            containerdConfigPatches:
            - |-
              [plugins."io.containerd.grpc.v1.cri"] # a comment
                max_concurrent_downloads = 9
                registry.config_path = "/etc/containerd/certs.d"
              [plugins."io.containerd.grpc.v1.cri".registry.mirrors]
                "localhost:5001".endpoint = ["http://kind-registry:5000"]
                "a.test".endpoint = [
                  "http://127.0.0.1:30500", # "a node port"
                  "https://m.test/v2/a",
                ]
            kubeadmConfigPatchesJSON6902:
            - {kind: ClusterConfiguration, patch: "- op: add\n  path: /apiServer/certSANs/-\n  value: docker"}
            nodes:
            - image: kindest/node:v1.30.0
              extraPortMappings: [{containerPort: 6443, hostPort: 6443}]
              extraMounts:
              - {hostPath: auth, containerPath: /etc/kubernetes/auth}
              - {hostPath: hosts, containerPath: /etc/containerd/certs.d}
              kubeadmConfigPatches:
              - |
                kind: ClusterConfiguration
                scheduler: {extraArgs: {bind-address: 0.0.0.0}}
                apiServer:
                  extraArgs: {token-auth-file: /auth/tokens.csv}
                  extraVolumes: [{name: auth, hostPath: /etc/kubernetes/auth, mountPath: /auth}]
            """u8), _folder.Path);
        NamedCluster cluster = await CreateAsync(kind.Name);
        UpOptions options = Options(cluster, [.. kind.FlagsFor(cluster)]);
        string server = cluster.Block + ".255.1";

        Assert.Empty(kind.Unsupported);
        Assert.Matches(@"Kubernetes v1\.\d+.* in place of kindest/node:v1.30.0", Assert.Single(kind.Warnings));
        Assert.Equal(
            ["b.test https://cache.test/", "localhost:5001 http://localhost:5001/", $"a.test http://{server}:30500/",
                "a.test https://m.test/v2/a"],
            options.Runtime.Mirrors.Select(static m => $"{m.Registry} {m.Url}"));
        Assert.Equal(["cache.test"], options.Runtime.Unverified);
        Assert.Equal("9", Assert.Single(options.Runtime.Containerd).Value);
        Assert.Equal(["docker"], options.Cluster.TlsNames);
        Assert.Equal((6443, server), (options.Cluster.SecurePort, options.Cluster.MetricsAddress));
        Assert.Equal(tokens, Assert.Single(options.Cluster.ComponentFlags).Value);
        Assert.Empty(options.Development.Topology.Ports);
    }

    [Theory]
    [InlineData("containerdConfigPatches: ['a = {b = 1}']", "line 1 is no table")]
    [InlineData("""containerdConfigPatches: ['plugins.cri.registry.configs.a.auth.password = "secret"']""", "--registry-auth")]
    [InlineData("kubeadmConfigPatchesJSON6902: [{kind: ClusterConfiguration, patch: '[{op: remove, path: /a}]'}]", "remove /a")]
    [InlineData("nodes: [{extraMounts: [{hostPath: a, containerPath: /etc/kubernetes/a}]}]", "whose patches name its files")]
    public void A_part_of_a_kind_file_that_cannot_act_is_refused(string field, string reason)
    {
        byte[] text = Encoding.UTF8.GetBytes("kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n" + field);
        string refusal = Assert.Single(new KindFile(SettingsDocument.Parse("kind.yaml", text), _folder.Path).Unsupported);

        Assert.Contains(reason, refusal);
        Assert.DoesNotContain("secret", refusal);
    }

    [Fact]
    public async Task A_command_says_once_that_it_waits_for_another()
    {
        using StringWriter said = new();
        IDisposable first = await Catalog.LockAsync("dev", TimeProvider.System, said, Token);
        Task<IDisposable> second = Catalog.LockAsync("dev", TimeProvider.System, said, Token);
        first.Dispose();
        (await second).Dispose();

        Assert.Matches("^waiting for .* dev$", said.ToString().Trim());
    }

    [Theory]
    [InlineData("# mine\nclusters:\n- name: a # note\n  cluster: {server: x}\n\n# next\ncontexts: []\nusers: []\ncurrent-context: \"\"\n")]
    [InlineData("current-context: \"\" # none\r\nusers:\r\n    - name: work\r\nclusters: []\r\ncontexts: []\r\n")]
    [InlineData("{\n  \"clusters\": [],\n  \"contexts\": [],\n  \"users\": [],\n  \"current-context\": \"\"\n}\n")]
    public async Task A_context_is_added_renewed_and_removed_without_a_trace(string text)
    {
        string target = _folder.Write("dotfiles/config", text);
        UserFile file = new(File.CreateSymbolicLink(_folder.PathOf("config"), target).FullName, Account: null);
        MergedContexts own = Contexts("one"), namesake = Contexts("two");

        await own.MergeAsync(file, 1111, Token);
        await own.RenewAsync(2222, Token);
        await Assert.ThrowsAsync<UpException>(() => namesake.MergeAsync(file, 3333, Token));
        Assert.False(namesake.Exist);
        File.Copy(_folder.PathOf("one/conf/kubeconfigs.json"), _folder.PathOf("two/conf/kubeconfigs.json"));
        await namesake.RemoveAsync(Token);
        Assert.Contains("127.0.0.1:2222", File.ReadAllText(target));
        Assert.Equal("kapell-dev", new KubeconfigEditor(target, File.ReadAllText(target)).CurrentContext);

        await own.RemoveAsync(Token);
        Assert.Equal(text, File.ReadAllText(target));
    }

    [Fact]
    public async Task The_lock_of_another_program_is_named_and_stays()
    {
        string held = _folder.Write("config.lock", "");
        FakeTimeProvider time = new() { AutoAdvanceAmount = TimeSpan.FromMinutes(1) };
        Task editing = new UserFile(_folder.PathOf("config"), Account: null).EditAsync(static _ => "new", time, Token);

        Assert.Contains(held, (await Assert.ThrowsAsync<UpException>(() => editing.WaitAsync(Wait.Deadline, Token))).Why);
        Assert.Equal([held], Directory.GetFiles(_folder.Path));
    }

    [Fact]
    public async Task A_forwarded_UDP_port_carries_the_reply()
    {
        IPEndPoint any = new(IPAddress.Loopback, 0);
        using UdpClient node = new(any), client = new(any);
        await using PortForwarder forwarder = new(any, isUdp: true, [(IPEndPoint)node.Client.LocalEndPoint!], TimeProvider.System);

        client.Send("ping"u8, forwarder.Address);
        UdpReceiveResult question = await node.ReceiveAsync(Token).AsTask().WaitAsync(Wait.Deadline, Token);
        node.Send(question.Buffer, question.RemoteEndPoint);

        Assert.Equal("ping", Encoding.ASCII.GetString((await client.ReceiveAsync(Token).AsTask().WaitAsync(Wait.Deadline, Token)).Buffer));
    }

    private static UpOptions Options(NamedCluster cluster, params string[] flags) =>
        UpOptions.Parse(["--data-dir", cluster.Layout.DataDir, .. flags], TextWriter.Null)!;

    private Task<NamedCluster> CreateAsync(string name) =>
        Catalog.CreateAsync(name, [IPNetwork.Parse("10.160.3.0/24")], TimeProvider.System, Token);

    private MergedContexts Contexts(string folder)
    {
        Array.ForEach(["pki/ca.crt", "pki/admin.crt", "pki/admin.key", "conf/file"], file => _folder.Write($"{folder}/{file}", file));
        return new MergedContexts(new ClusterLayout(_folder.PathOf(folder)), "kapell-dev", TimeProvider.System, TextWriter.Null);
    }
}
