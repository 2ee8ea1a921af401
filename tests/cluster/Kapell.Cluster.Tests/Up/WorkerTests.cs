using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Tests.Testing;
using Kapell.Core.Pods;
using Kapell.Kubelet;
using Kapell.Kubelet.Simulation;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>
/// Tests a second machine that joins a cluster. Its containers are simulated; certificates, RBAC and the kubelet are real.
/// </summary>
public sealed class WorkerTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>, IDisposable
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-joined-");
    private Machine? _machine; // the machine of the node that was started last
    private string _now = ""; // the machine's current address

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task A_mark_is_added_once_and_removed_when_it_leaves_the_settings()
    {
        ObjectKey key = new("", "marked");
        async Task<string> MarkAsync(string[] labels, params string[] taints)
        {
            await new NodeMarks(key.Name, labels, taints).EnsureAsync(cluster.Client, None);
            KubeObject node = await cluster.Client.GetAsync(Resources.Nodes, key, None);
            return string.Join(' ', node.Labels.Keys.Concat(node.Spec.Items("taints").Select(static t => t.Text("key")))
                .Where(static k => !k.Contains('/', StringComparison.Ordinal)).Order(StringComparer.Ordinal));
        }

        async Task<string> RetryAsync(string[] labels, params string[] taints) => (await cluster.UntilAsync("no conflict", async () =>
        {
            try
            {
                return await MarkAsync(labels, taints);
            }
            catch (StatusException e) when (e.IsConflict)
            {
                return null; // a controller has changed the Node too
            }
        }, static marks => marks is not null))!;
        Assert.Equal("a b t", await RetryAsync(["a=1", "b=2"], "t:NoSchedule"));
        await cluster.Client.PatchAsync(Resources.Nodes, key, PatchKind.Merge,
            JsonNode.Parse("""{"metadata":{"labels":{"a":null,"own":"x"}}}""")!, None);
        Assert.Equal("c own", await RetryAsync(["a=1", "c=3"]));
        await cluster.Client.DeleteAsync(Resources.Nodes, key, new DeleteOptions(), None);
    }

    [Fact]
    public async Task A_node_joins_once_runs_pods_and_restarts_without_an_invitation()
    {
        JoinRequest invited = await InviteAsync();
        await using (ClusterHost node = Node("joined", invited))
        {
            await node.StartAsync(None);
            Assert.True((await cluster.Client.GetAsync(Resources.Nodes, new ObjectKey("", "joined"), None)).IsReady());
            await cluster.CreateAsync(Resources.Pods, "joined", """
                metadata: {name: guest}
                spec: {nodeName: joined, containers: [{name: a, image: web}]}
                """);
            await cluster.UntilAsync(Resources.Pods, "joined", "guest", static p => p?.Status.Text("phase") == "Running");
        }

        string certificate = await File.ReadAllTextAsync(Path.Combine(_folder.FullName, "pki", "kubelet-client.crt"), None);
        await using ClusterHost again = Node("joined", null);
        await again.StartAsync(None);
        Assert.Equal(certificate, await File.ReadAllTextAsync(Path.Combine(_folder.FullName, "pki", "kubelet-client.crt"), None));
    }

    [Fact]
    public async Task A_node_whose_invitation_is_outdated_stays_in_its_cluster()
    {
        JoinRequest invited = await InviteAsync();
        await using (ClusterHost node = Node("repeated", invited, "192.0.2.69"))
        {
            await node.StartAsync(None);
        }

        using Kapell.Testing.Ports unused = new(1);
        await using ClusterHost again =
            Node("repeated", invited with { Server = new Uri($"https://127.0.0.1:{unused.Numbers[0]}") }, "192.0.2.69");
        await again.StartAsync(None);
        Assert.Equal(invited.Server, new Uri(new JoinedFile(new ClusterLayout(_folder.FullName)).Read()!.Server));
    }

    [Fact]
    public async Task A_new_invitation_replaces_a_certificate_whose_authority_a_restore_has_dropped()
    {
        JoinRequest first = await InviteAsync();
        await using (ClusterHost node = Node("rekeyed", first, "192.0.2.68"))
        {
            await node.StartAsync(None);
        }

        // The node's certificate is its own CA, which only the node trusts.
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new("CN=system:node:rekeyed", key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, false, 0, true));
        using X509Certificate2 dropped = request.CreateSelfSigned(DateTimeOffset.UnixEpoch, cluster.Clock.GetUtcNow().AddYears(1));
        ClusterLayout layout = new(_folder.FullName);
        await File.WriteAllTextAsync(layout.PkiFile(NodeCertificates.Client + ".crt"), dropped.ExportCertificatePem(), None);
        await File.WriteAllTextAsync(layout.PkiFile(NodeCertificates.Client + ".key"), key.ExportECPrivateKeyPem(), None);
        await File.AppendAllTextAsync(layout.PkiFile("ca.crt"), dropped.ExportCertificatePem() + "\n", None);
        NodeCertificates certificates = new(layout, "rekeyed", cluster.Clock);
        Assert.True(certificates.IsGood(NodeCertificates.Client, new JoinedFile(layout).Read()!.AuthorityPem));

        await using ClusterHost again = Node("rekeyed", await InviteAsync(), "192.0.2.68");
        await again.StartAsync(None);

        Assert.False(certificates.IsGood(NodeCertificates.Client, dropped.ExportCertificatePem()));
        Assert.True(new JoinedFile(layout).HasUsed(first));
    }

    [Theory]
    [InlineData("key", "192.0.2.91")]
    [InlineData("crt", "192.0.2.92")]
    public async Task A_damaged_copy_of_the_client_certificate_is_repaired_without_an_invitation(string ending, string address)
    {
        await using (ClusterHost node = Node("flipped-" + ending, await InviteAsync(), address))
        {
            await node.StartAsync(None);
        }

        string file = new ClusterLayout(_folder.FullName).PkiFile($"{NodeCertificates.Client}.{ending}");
        string intact = await File.ReadAllTextAsync(file, None);
        int signature = intact.LastIndexOf("\n-----END", StringComparison.Ordinal) - 12;
        signature -= intact[signature] == '\n' ? 1 : 0;
        await File.WriteAllTextAsync(file, intact[..signature] + (intact[signature] == 'A' ? 'B' : 'A') + intact[(signature + 1)..], None);

        await using ClusterHost again = Node("flipped-" + ending, null, address);
        await again.StartAsync(None);

        Assert.Equal(intact, await File.ReadAllTextAsync(file, None));
    }

    [Fact]
    public async Task The_name_of_a_ready_node_is_refused_and_the_failed_join_leaves_no_state()
    {
        JoinRequest invited = await InviteAsync();
        await using (ClusterHost thief = Node("node-1", invited))
        {
            UpException refused = await Assert.ThrowsAsync<UpException>(() => thief.StartAsync(None));
            Assert.Contains("the cluster has a node named node-1", refused.Message, StringComparison.Ordinal);
        }

        Assert.False(File.Exists(new ClusterLayout(_folder.FullName).JoinedFile)); // kapell up may still use the folder
        await using ClusterHost again = Node("node-1", null);
        Assert.Contains("kapell invite", (await Assert.ThrowsAsync<UpException>(() => again.StartAsync(None))).Message,
            StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_copy_of_a_node_is_refused_though_its_certificate_is_valid()
    {
        await using ClusterHost node = Node("twin", await InviteAsync(), "192.0.2.62");
        await node.StartAsync(None);
        DirectoryInfo copied = _folder.CreateSubdirectory("copy");
        foreach (string part in (string[])["conf", "pki"])
        {
            copied.CreateSubdirectory(part);
            foreach (string file in Directory.GetFiles(Path.Combine(_folder.FullName, part)))
            {
                File.Copy(file, Path.Combine(copied.FullName, part, Path.GetFileName(file)));
            }
        }

        await using ClusterHost copy = Node("twin", null, "192.0.2.63", copied.FullName);
        UpException refused = await Assert.ThrowsAsync<UpException>(() => copy.StartAsync(None));
        Assert.Contains("the cluster has a node named twin, and another machine runs it", refused.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_node_that_was_taken_over_while_unreachable_exits_and_stops_its_pods()
    {
        ClusterHost node = Node("lost", await InviteAsync(), "192.0.2.64");
        await using (node)
        {
            await node.StartAsync(None);
            Task waiting = node.WaitAsync(None);
            JsonObject taken = JsonNode.Parse("""{"metadata":{"annotations":{"kapell.io/machine":"another"}}}""")!.AsObject();
            await cluster.Client.PatchAsync(Resources.Nodes, new ObjectKey("", "lost"), PatchKind.Merge, taken, None);
            await cluster.JumpAsync(TimeSpan.FromSeconds(11));
            UpException lost = await Assert.ThrowsAsync<UpException>(() => waiting);
            Assert.Contains("another machine runs node lost since this one was unreachable", lost.Message, StringComparison.Ordinal);
            Assert.False(_machine!.HasStopped);
        }

        Assert.True(_machine.HasStopped);
    }

    [Fact]
    public async Task A_node_claims_its_name_again_if_a_restored_store_has_its_identity_from_before_a_reboot()
    {
        _folder.CreateSubdirectory("conf");
        await File.WriteAllTextAsync(new ClusterLayout(_folder.FullName).IdentitiesFile, "earlier", None);
        using CancellationTokenSource stop = new();
        await using ClusterHost node = Node("rebooted", await InviteAsync(), "192.0.2.67");
        await node.StartAsync(None);
        Task waiting = node.WaitAsync(stop.Token);

        await cluster.Client.AnnotateAsync(Resources.Nodes, new ObjectKey("", "rebooted"), OwnNode.Machine, "earlier", None);
        await cluster.JumpAsync(TimeSpan.FromSeconds(11));

        await cluster.UntilAsync(Resources.Nodes, "", "rebooted", static n => n!.Annotations[OwnNode.Machine] != "earlier");
        await stop.CancelAsync();
        await waiting;
    }

    [Fact]
    public async Task A_removed_node_stops_and_joins_again_only_with_a_new_invitation()
    {
        JoinRequest invited = await InviteAsync();
        await using (ClusterHost node = Node("removed", invited, "192.0.2.66"))
        {
            await node.StartAsync(None);
            Task waiting = node.WaitAsync(None);
            ClusterOptions server = new()
            {
                DataDir = cluster.Cluster.Layout.DataDir,
                NodeName = "node-1",
                SecurePort = cluster.Cluster.Server.Port,
                EtcdPort = new Uri(cluster.Cluster.Layout.Record.Read().Servers[0].Url).Port,
            };
            await new OperationRunner(server, cluster.Clock, static _ => { }).RunAsync(new Removal("removed", false, TimeSpan.MaxValue),
                None);
            await cluster.JumpAsync(TimeSpan.FromSeconds(11));
            Assert.Contains("kapell invite", (await Assert.ThrowsAsync<UpException>(() => waiting)).Message, StringComparison.Ordinal);
        }

        Assert.True(_machine!.HasStopped);
        foreach (JoinRequest? repeated in (JoinRequest?[])[null, invited])
        {
            await using (ClusterHost uninvited = Node("removed", repeated, "192.0.2.66"))
            {
                Assert.Contains("was removed", (await Assert.ThrowsAsync<UpException>(() => uninvited.StartAsync(None))).Why,
                    StringComparison.Ordinal);
            }

            Assert.True(_machine.HasStopped);
        }

        await using ClusterHost again = Node("removed", await InviteAsync(), "192.0.2.66");
        await again.StartAsync(None);
        Assert.True((await cluster.Client.GetAsync(Resources.Nodes, new ObjectKey("", "removed"), None)).IsReady());

        // A key rotation asks for a new certificate at once. The signer would date it back to before the removal.
        ClusterLayout layout = new(_folder.FullName);
        using KubeClient own = new(Kubeconfig.LoadRestConfig(layout.ConfFile("kubelet.kubeconfig")), cluster.Clock);
        NodeCertificates certificates = new(layout, "removed", cluster.Clock);
        UpException early = await Assert.ThrowsAsync<UpException>(() => certificates.RequestAsync(own, NodeCertificates.Client, [], None));
        Assert.Contains("the present one stays", early.Why, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Revoking_the_invitations_deletes_their_tokens_and_no_other_secret()
    {
        JoinRequest invited = await InviteAsync();
        await cluster.CreateAsync(Resources.Secrets, "kube-system", "metadata: {name: bootstrap-token-kept}");
        await new ApiSteps(cluster.Client, cluster.Cluster.Layout, cluster.Clock).PerformAsync(new RevokeInvitations("id"), None);
        string[] left = [.. (await cluster.Client.ListAsync(Resources.Secrets, "kube-system", None)).Items.Select(static s => s.Name)];
        Assert.DoesNotContain("bootstrap-token-" + invited.TokenId, left);
        Assert.Contains("bootstrap-token-kept", left);
    }

    [Fact]
    public async Task A_node_follows_its_address()
    {
        using CancellationTokenSource stop = new();
        await using ClusterHost node = Node("moving", await InviteAsync(), "");
        _now = "192.0.2.70";
        await node.StartAsync(None);
        Task waiting = node.WaitAsync(stop.Token);
        _now = "192.0.2.71";
        for (int look = 0; look < 2; look++)
        {
            int before = _machine!.Looks;
            await cluster.JumpAsync(TimeSpan.FromSeconds(11));
            await cluster.UntilAsync("a look at the address", () => Task.FromResult<string?>(""), _ => _machine.Looks > before);
        }

        await cluster.UntilAsync(Resources.Nodes, "", "moving",
            static n => n!.Status.Items("addresses").Any(static a => a.Text("address") == "192.0.2.71") && n.IsReady());
        NodeCertificates certificates = new(new ClusterLayout(_folder.FullName), "moving", cluster.Clock);
        await cluster.UntilAsync("a certificate for the new address",
            () => Task.FromResult<IReadOnlyList<string>?>(certificates.NamesOf(NodeCertificates.Serving)),
            static names => names!.Contains("192.0.2.71"));
        await stop.CancelAsync();
        await waiting;
    }

    [Fact]
    public async Task An_expired_certificate_is_named_with_the_command_that_keeps_the_node()
    {
        JoinRequest invited = await InviteAsync();
        await using (ClusterHost node = Node("old", invited, "192.0.2.65"))
        {
            await node.StartAsync(None);
        }

        FakeTimeProvider later = new(cluster.Clock.GetUtcNow().AddDays(400));
        await using (ClusterHost expired = Node("old", null, time: later))
        {
            string message = (await Assert.ThrowsAsync<UpException>(() => expired.StartAsync(None))).Message;
            Assert.Contains("it expired on", message, StringComparison.Ordinal);
            Assert.Contains("node old keeps its pods and volumes", message, StringComparison.Ordinal);
        }

        await using ClusterHost renamed = Node("new", invited);
        Assert.Contains("kapell join --node-name=old keeps it",
            (await Assert.ThrowsAsync<UpException>(() => renamed.StartAsync(None))).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Certificates_count_as_old_when_two_thirds_of_their_life_are_over()
    {
        JoinRequest invited = await InviteAsync();
        await using ClusterHost node = Node("aging", invited, "192.0.2.61");
        await node.StartAsync(None);
        FakeTimeProvider time = new(cluster.Clock.GetUtcNow());
        NodeCertificates certificates = new(new ClusterLayout(_folder.FullName), "aging", time);
        string authority = await File.ReadAllTextAsync(Path.Combine(_folder.FullName, "pki", "ca.crt"), None);
        string[] both = [NodeCertificates.Client, NodeCertificates.Serving];
        Assert.All(both, name => Assert.True(certificates.IsGood(name, authority) && !certificates.IsOld(name)));
        time.Advance(TimeSpan.FromDays(250));
        Assert.All(both, name => Assert.True(certificates.IsGood(name, authority) && certificates.IsOld(name)));
        time.Advance(TimeSpan.FromDays(120));
        Assert.All(both, name => Assert.False(certificates.IsGood(name, authority)));
    }

    private async Task<JoinRequest> InviteAsync()
    {
        NodeSettings settings = new()
        {
            ClusterCidr = "10.200.0.0/16",
            ServiceCidr = "10.96.0.0/12",
            Disabled = [],
            SeccompDefault = false
        };
        JoinCommandLine line = await new Invitation(cluster.Cluster.Layout, cluster.Cluster.Server.Port, settings, cluster.Clock)
            .MakeAsync(cluster.Cluster.Server, TimeSpan.FromHours(1), None);
        return new JoinRequest(new Uri(line.Server), line.Token, line.AuthorityHash);
    }

    private ClusterHost Node(string name, JoinRequest? invited, string address = "192.0.2.60", string? folder = null,
        TimeProvider? time = null) => new(new WorkerRole(
        new ClusterOptions
        {
            DataDir = folder ?? _folder.FullName,
            NodeName = name,
            NodeIp = address,
            KubeletPort = 0,
            BindAddress = "127.0.0.1"
        },
        invited, new Dictionary<string, string>(), options => _machine = new Machine(options, () => _now, cluster.Clock),
        time ?? cluster.Clock, TextWriter.Null));

    private sealed class Machine(ClusterOptions options, Func<string> now, TimeProvider time) : IClusterNodes
    {
        private readonly SimulatedNode _node = new(new SimulationRules(), IPNetwork.Parse("10.200.9.0/24"), time);

        public IReadOnlyList<LocalNode> LocalNodes =>
            [new(options.NodeName, options.KubeletPort,
                (args, clock, seed, logs, output, stopping) => KubeletCommand.RunAsync(args, _node, clock, seed, logs, output, stopping),
                [])];

        public int MirrorPort => 0;

        public Task<string>? PreparingImages => null;

        public Task<string> ChoosePodNetworkAsync(string wanted, CancellationToken stopping) => Task.FromResult(wanted);

        public bool HasStopped { get; private set; }

        public int Looks { get; private set; }

        public string Address(string podRange) => options.NodeIp;

        public string AddressTowards(Uri server)
        {
            Looks++;
            return now();
        }

        public Task StopPodsAsync()
        {
            HasStopped = true;
            return Task.CompletedTask;
        }

        public string? Gateway(string podRange) => null;

        public Task<string> StartAsync(string podRange, CancellationToken stopping) => Task.FromResult("simulated");

        public ValueTask DisposeAsync() => ValueTask.CompletedTask;
    }
}
