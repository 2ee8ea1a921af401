using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Manifests;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Tenants;
using Kapell.Core.Certificates;
using Kapell.Core.Pods;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Cluster.Tests.Hosting;

/// <summary>Tests what runs in a hosted cluster's pod.</summary>
public sealed class TenantTests
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;
    private static readonly Polling Patiently = new(TimeProvider.System, TimeSpan.FromMinutes(1));

    [Fact]
    public async Task A_webhook_is_reached_only_through_the_tunnel_of_the_one_node_that_has_its_address()
    {
        await using HostedTenant tenant = new();
        await tenant.StartAsync();
        using KubeClient client = tenant.Connect();
        using TcpListener webhook = new(IPAddress.Loopback, 0);
        webhook.Start();
        await ApplyAsync(client, Node("one") + Webhook($"https://{webhook.LocalEndpoint}/"));
        await UntilRefusedAsync(client, "no tunnel leads to 127.0.0.1");
        Assert.False(webhook.Pending());

        using HttpRequestMessage offer = new(HttpMethod.Get, new Uri(client.Config.Server, "/kapell/tunnel"));
        using HttpResponseMessage refusal = await client.SendAsync(offer, None);
        Assert.Equal(HttpStatusCode.Forbidden, refusal.StatusCode); // even for an administrator

        string kubeconfig = Path.Combine(tenant.Settings.Volume, "node.yaml");
        await File.WriteAllTextAsync(kubeconfig, new ClusterPki(tenant.Settings.Layout, TimeProvider.System)
            .KubeconfigOf("system:node:one", ["system:nodes"], $"{client.Config.Server}"), None);
        using CancellationTokenSource ending = new();
        Task<int> tunnel = Components.Tunnel(["--kubeconfig", kubeconfig], TimeProvider.System, 1, NullLoggerFactory.Instance,
            TextWriter.Null, ending.Token);
        Task<int> firstByte = Task.Run(async () =>
        {
            using TcpClient call = await webhook.AcceptTcpClientAsync(None);
            byte[] first = new byte[1];
            await call.GetStream().ReadExactlyAsync(first, None);
            webhook.Stop();
            return (int)first[0];
        }, None);
        await UntilRefusedAsync(client, "node one cannot connect to");
        Assert.Equal(22, await firstByte); // a TLS handshake

        await ApplyAsync(client, Node("two"));
        await UntilRefusedAsync(client, "the nodes one and two both have 127.0.0.1");
        await ApplyAsync(client, Webhook("https://localhost/"));
        await UntilRefusedAsync(client, "localhost is not looked up");
        await ending.CancelAsync();
        Assert.Equal(0, await tunnel);
    }

    [Fact]
    public async Task A_fork_has_the_last_write_and_the_nodes_but_no_key_token_or_webhook_of_the_original()
    {
        await using HostedTenant original = new(), fork = new("""{"volume": "a"}""");
        await original.StartAsync();
        using KubeClient client = original.Connect();
        await ApplyAsync(client, Node("one") + """
            {apiVersion: v1, kind: Secret, metadata: {name: word}, stringData: {a: b}}
            ---
            apiVersion: v1
            kind: Secret
            metadata: {name: token, finalizers: [a.example/keep], annotations: {kubernetes.io/service-account.name: default}}
            type: kubernetes.io/service-account-token
            ---

            """.Insert(0, "# objects\n") + Webhook("https://127.0.0.1:1/"));
        await original.StopAsync();
        Assert.False(File.Exists(original.Settings.Layout.StoreReserve));

        TenantSeed seed = new(fork.Settings, TimeProvider.System, TextWriter.Null);
        await seed.RunAsync(original.Settings.Volume, original.Settings.Keys.Phrase, None);
        await seed.RunAsync("/nowhere", "", None); // a restarted pod keeps what it has
        await fork.StartAsync(hasData: true);
        using KubeClient copy = fork.Connect();
        Assert.Equal(["word"], (await copy.ListAsync(Resources.Secrets, "", None)).Items.Select(static s => s.Name));
        await copy.CreateAsync(Resources.ConfigMaps, "default", Map(), None);
        await Patiently.UntilAsync("the copied node is not ready", "", async () =>
            (await copy.GetAsync(Resources.Nodes, new ObjectKey("", "one"), None)).IsReady() ? null : "", None);
        foreach (string key in (string[])["ca.key", "etcd-ca.key", "front-proxy-ca.key", "sa.pub", ClusterLayout.PhraseName])
        {
            Assert.DoesNotContain(File.ReadAllText(original.Settings.Layout.PkiFile(key)).Trim(),
                File.ReadAllText(fork.Settings.Layout.PkiFile(key)), StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task A_policy_that_denies_everything_stops_neither_a_fork_nor_its_start()
    {
        const string Group = """, "nodeGroups": [{"name": "a", "kind": "Simulated", "min": 1, "max": 1, "cpu": "1", "memory": "1Gi"}]""";
        await using HostedTenant original = new(), fork = new("""{"volume": "a"}""", Group);
        await original.StartAsync();
        using KubeClient client = original.Connect();
        await ApplyAsync(client, """
            apiVersion: v1
            kind: Secret
            metadata: {name: token, annotations: {kubernetes.io/service-account.name: default}}
            type: kubernetes.io/service-account-token
            """);
        await ApplyAsync(client, """
            apiVersion: admissionregistration.k8s.io/v1
            kind: ValidatingAdmissionPolicy
            metadata: {name: all}
            spec:
              matchConstraints: {resourceRules: [{apiGroups: ["*"], apiVersions: ["*"], operations: ["*"], resources: ["*"]}]}
              validations: [{expression: "false"}]
            ---
            apiVersion: admissionregistration.k8s.io/v1
            kind: ValidatingAdmissionPolicyBinding
            metadata: {name: all}
            spec: {policyName: all, validationActions: [Deny]}
            """);
        await original.StopAsync();
        await new TenantSeed(fork.Settings, TimeProvider.System, TextWriter.Null)
            .RunAsync(original.Settings.Volume, original.Settings.Keys.Phrase, None);
        await fork.StartAsync(hasData: true);
        using KubeClient copy = fork.Connect();
        Assert.Empty((await copy.ListAsync(Resources.Secrets, "", None)).Items);
        Assert.Contains("setup: ", (await fork.AskAsync()).Faults, StringComparison.Ordinal);
        await Patiently.UntilAsync("the refusal is not reported", "", async () =>
            (await fork.AskAsync()).Faults.Contains("ValidatingAdmissionPolicy 'all'", StringComparison.Ordinal) ? null : "", None);

        await copy.DeleteAsync(new("admissionregistration.k8s.io", "v1", "validatingadmissionpolicybindings"), new ObjectKey("", "all"),
            DeleteOptions.None, None);
        await new Polling(TimeProvider.System, TimeSpan.FromMinutes(3)).UntilAsync("the setup is not completed", "",
            async () => (await fork.AskAsync()).Faults is { Length: > 0 } fault ? fault : null, None);
        Assert.Single((await copy.ListAsync(Resources.Nodes, "", None)).Items);
    }

    [Fact]
    public async Task The_address_of_a_former_control_planes_pod_is_free_for_a_node()
    {
        await using HostedTenant tenant = new();
        await tenant.StartAsync();
        using (KubeClient earlier = tenant.Connect())
        {
            await earlier.SetDataAsync(ServedNames.Key, "names", "10.244.0.8\nformer.test", None);
        }

        await tenant.StopAsync();
        await tenant.StartAsync(hasData: true);

        using KubeClient client = tenant.Connect();
        IReadOnlySet<string> served = ServedNames.Of(await client.GetAsync(Resources.ConfigMaps, ServedNames.Key, None));
        Assert.Equal(["former.test", "kubernetes"], ((string[])["10.244.0.8", "former.test", "kubernetes"]).Where(served.Contains));
    }

    [Fact]
    public async Task A_volume_that_has_lost_its_data_is_not_filled_anew()
    {
        await using HostedTenant tenant = new();
        Assert.Contains("lost", (await Assert.ThrowsAsync<UpException>(() => tenant.StartAsync(hasData: true))).Message,
            StringComparison.Ordinal);

        // A cluster's first pod learns it from the Secret when its container restarts.
        tenant.Settings = tenant.Settings with { Keys = tenant.Settings.Keys with { HasData = true } };
        await Assert.ThrowsAsync<UpException>(() => tenant.StartAsync(hasData: false));
        Assert.Empty(Directory.GetFileSystemEntries(tenant.Settings.Volume));
    }

    [Fact]
    public async Task A_founder_that_nobody_has_joined_does_not_serve_when_other_replicas_have_begun_to()
    {
        await using HostedTenant tenant = new(more: """, "replicas": 3""");
        TenantClient manager = new(TimeProvider.System);
        PodPort port = new(IPAddress.Loopback, tenant.OwnPorts.State);
        Task<Outcome> UntilReportsAsync(bool hasData, string text) => TestKit.Wait.ForAsync(
            () => manager.AskAsync(port, tenant.Settings.Keys.Token, new TenantOrder([], hasData, []), None),
            report => report.Refusal is null && TenantState.Read(report.Answer).NotReady.Contains(text, StringComparison.Ordinal));

        tenant.Begin(hasData: false);
        await UntilReportsAsync(hasData: false, "waits for the other replicas");
        await UntilReportsAsync(hasData: true, "nobody has joined");
        await tenant.StopAsync();
        tenant.Begin(hasData: true);

        await UntilReportsAsync(hasData: true, "nobody has joined");
        DateTimeOffset afterRound = TimeProvider.System.GetUtcNow() + (1.3 * Backups.BackupKeeper.RoundEvery);
        await TestKit.Wait.UntilAsync(() => TimeProvider.System.GetUtcNow() > afterRound);
        TenantState state = TenantState.Read((await UntilReportsAsync(hasData: true, "nobody has joined")).Answer);
        Assert.Equal((true, ""), (state.IsStandby, state.LastBackup));
        foreach (string path in (string[])[TenantState.KeysPath, TenantState.BackupPath, TenantState.CopyPath])
        {
            await TestKit.Wait.ForAsync(
                () => Assert.ThrowsAsync<HostingException>(() => manager.CallAsync(port, tenant.Settings.Keys.Token, path, [], None)),
                static refusal => refusal.Message.Contains("nobody has joined", StringComparison.Ordinal));
        }
    }

    [Fact]
    public async Task A_full_store_is_reported_and_takes_writes_again_with_more_memory()
    {
        await using HostedTenant tenant = new();
        TenantSettings roomy = tenant.Settings;
        tenant.Settings = roomy with { Spec = JsonElement.Parse($"{roomy.Spec}".Replace("1Gi", "32Mi", StringComparison.Ordinal)) };
        await tenant.StartAsync();
        using KubeClient client = tenant.Connect();
        JsonNode large = Map();
        large["data"] = new JsonObject { ["a"] = new string('a', 200_000) };
        await Patiently.UntilAsync("the store is not full", "", async () =>
            await Record.ExceptionAsync(() => client.CreateAsync(Resources.ConfigMaps, "default", large, None)) is not null
            && (await tenant.AskAsync()).Faults.Contains("raise spec.memory", StringComparison.Ordinal) ? null : "", None);
        await tenant.StopAsync();
        tenant.Settings = roomy;
        await tenant.StartAsync(hasData: true);
        await client.CreateAsync(Resources.ConfigMaps, "default", large, None);
    }

    [Fact]
    public async Task The_bucket_has_the_last_write_and_a_fork_of_it_keeps_the_ranges()
    {
        await using HostedTenant original = new(more: """, "backup": {"everyHours": 6, "bucket": "https://localhost/b"}""");
        Directory.CreateDirectory(original.Settings.Layout.Conf);
        await File.WriteAllTextAsync(original.Settings.Layout.ConfFile("service-cidr"), "10.96.0.0/12", None);
        await original.StartAsync();
        using KubeClient client = original.Connect();
        KubeObject last = await client.CreateAsync(Resources.Secrets, "default", Map(), None);
        await original.StopAsync();

        string name = original.Bucket.Keys.First(), at = original.Bucket.Count > 1 ? """, "at": "2999-01-01T00:00:00Z" """ : "";
        await using HostedTenant fork = new($$"""{"backup": "https://localhost/b/{{name}}"{{at}} }""") { Bucket = original.Bucket };
        await new TenantSeed(fork.Settings, TimeProvider.System, TextWriter.Null).RunAsync("/nowhere", original.Settings.Keys.Phrase, None);
        await fork.StartAsync(hasData: true);
        using KubeClient copy = fork.Connect();
        Assert.Equal(last.Uid, (await copy.GetAsync(Resources.Secrets, last.Key, None)).Uid);
        Assert.Equal("10.96.0.0/12", fork.Settings.Serving.ServiceCidr);
    }

    [Fact]
    public async Task A_first_replica_that_loses_its_files_before_the_cluster_is_Ready_joins_the_others()
    {
        const string Three = """, "replicas": 3""";
        await using HostedTenant first = new(more: Three), second = new(more: Three), third = new(more: Three);
        HostedTenant[] all = [first, second, third];
        TenantOrder order = new([.. all.Select(static t => new IPEndPoint(IPAddress.Loopback, t.OwnPorts.State))], HasData: false, []);
        TenantClient manager = new(TimeProvider.System);
        async Task<string> WhyNotAsync(HostedTenant tenant, int replica)
        {
            if (!tenant.IsRunning)
            {
                tenant.Settings = tenant.Settings with { Keys = first.Settings.Keys, Replica = replica, PortsOf = i => all[i].OwnPorts };
                tenant.Begin(hasData: false);
            }

            Outcome report = await manager.AskAsync(new(IPAddress.Loopback, tenant.OwnPorts.State), first.Settings.Keys.Token, order, None);
            return report.Refusal ?? TenantState.Read(report.Answer).NotReady;
        }

        Task UntilAllVoteAsync() =>
            TestKit.Wait.ForAsync(async () => string.Concat(await Task.WhenAll(all.Select(WhyNotAsync))), static why => why == "");
        await UntilAllVoteAsync();
        await first.StopAsync();
        Directory.Delete(first.Settings.Layout.DataDir, recursive: true);
        await UntilAllVoteAsync();

        await second.StopAsync();
        Array.ForEach(Directory.GetFiles(second.Settings.Layout.Etcd, "*", SearchOption.AllDirectories), File.Delete);
        await UntilAllVoteAsync();
    }

    [Fact]
    public async Task A_forks_first_replica_opens_its_copy_only_if_no_other_replica_has_a_store()
    {
        await using HostedTenant original = new(), fork = new("""{"volume": "a"}""", """, "replicas": 3""");
        await original.StartAsync();
        await original.StopAsync();
        await new TenantSeed(fork.Settings, TimeProvider.System, TextWriter.Null)
            .RunAsync(original.Settings.Volume, original.Settings.Keys.Phrase, None);
        (string token, bool hasStore) = (fork.Settings.Keys.Token, true);
        IPEndPoint peer = new(IPAddress.Loopback, TestKit.Ports.Next());
        await using IAsyncDisposable others =
            await TenantPort.StartAsync(peer, token, (_, _, _) => Task.FromResult<JsonObject?>(new() { ["hasStore"] = hasStore }));
        TenantOrder order = new([null, peer, peer], HasData: false, []) { PeersUseTls = true };
        Task<Outcome> AskAsync() =>
            new TenantClient(TimeProvider.System).AskAsync(new(IPAddress.Loopback, fork.OwnPorts.State), token, order, None);

        fork.Begin(hasData: true);
        await TestKit.Wait.ForAsync(AskAsync, _ => !fork.IsRunning);
        hasStore = false;
        fork.Begin(hasData: true);
        await TestKit.Wait.ForAsync(AskAsync, static report => report.Answer.Text("notReady") == "the store waits for the other replicas");
    }

    [Fact]
    public async Task A_provider_adds_a_node_once_the_namespace_allows_its_address()
    {
        using Kapell.Testing.Ports port = new(1);
        string address = $"127.0.0.1:{port.Numbers[0]}", allowed = "127.0.0.1";
        await using HostedTenant tenant = new(more: $$""", "nodeProvider": {"address": "{{address}}"}""");
        await tenant.StartAsync();
        using KubeClient client = tenant.Connect();
        using CancellationTokenSource ending = new();
        Task<int> provider = Components.SimulatedNodes(["--kubeconfig", tenant.Settings.Layout.Kubeconfig, "--nodes=0", "--max-nodes=1",
            "--node-group=a", "--provider-address", address], TimeProvider.System, 1, NullLoggerFactory.Instance, TextWriter.Null,
            ending.Token);
        Task relay = new EgressRelay((_, _) => Task.FromResult(allowed), TimeProvider.System).ServeAsync(new KubeObject("{}"u8.ToArray()),
            new PodPort(IPAddress.Loopback, tenant.Settings.EgressPort), tenant.Settings.Keys.Token, static () => true, ending.Token);
        await Patiently.UntilAsync("no refusal is reported", "", async () =>
            (await tenant.AskAsync()).Faults is var why && why.Contains("does not list it", StringComparison.Ordinal) ? null : why, None);

        allowed += ", " + address;
        await Patiently.UntilAsync("no node is added", "", async () =>
        {
            await ApplyAsync(client, "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec: {containers: [{name: a, image: a}]}");
            return (await client.ListAsync(Resources.Nodes, "", None)).Items is [_] ? null : (await tenant.AskAsync()).Faults;
        }, None);
        await ending.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => relay);
        Assert.Equal(0, await provider);
    }

    [Theory]
    [InlineData("""{"schedule": "0 9 * * *"}""", "2027-01-02T09:00:00Z")]
    [InlineData("""{"schedule": "0 9 * * *", "timeZone": "Asia/Seoul"}""", "2027-01-02T00:00:00Z")]
    [InlineData("""{"schedule": "@every 3h"}""", "2027-01-01T13:00:00Z")]
    [InlineData("""{"schedule": "* * * * *", "suspend": true}""", null)]
    public void A_cluster_wakes_for_the_next_run_of_a_CronJob(string spec, string? wanted)
    {
        KubeObject job = new(Encoding.UTF8.GetBytes($$"""{"spec": {{spec}}, "status": {"lastScheduleTime": "2027-01-01T10:00:00Z"} }"""));
        Assert.Equal(wanted, TenantHost.NextRun([job], new DateTimeOffset(2027, 1, 1, 12, 0, 0, default)) is { } at ? KubeTime.Format(at)
            : null);
    }

    [Fact]
    public void A_control_plane_gets_only_the_nodes_that_its_spec_allows() => Assert.Equal(["a-1", "a-2"],
        NodePods.Wanted([new("a", false, 0, 2, "1", "1Gi"), new("s", true, 0, 9, "1", "1Gi")],
            ["a-$(X)", "b-1", "s-1", "a", "a-1", "a-1", "a-2", "a-3"]).Select(static w => w.Node));

    [Theory]
    [InlineData("ASS", "1")]
    [InlineData("Ass", "0")]
    [InlineData("ASd", null)]
    [InlineData("ASD", "2")]
    [InlineData("DDD", null)]
    [InlineData("D", "0")]
    public void An_outdated_replica_is_replaced_only_while_the_others_work(string replicas, string? wanted)
    {
        // Active, standby or down; capitals are outdated.
        KubeObject pod = new("""{"status": {"podIP": "192.0.2.1"}}"""u8.ToArray());
        Replica[] all = [.. replicas.ToUpperInvariant().Select((kind, i) => kind == 'D' ? new Replica($"{i}", pod, null, "down")
            : new Replica($"{i}", pod, new TenantState("", "", "", "", []) { IsStandby = kind == 'S' }, ""))];
        Assert.Equal(wanted, Replica.NextToReplace(all, r => char.IsUpper(replicas[Array.IndexOf(all, r)]))?.Name);
    }

    [Fact]
    public void A_name_or_port_is_allotted_once_and_never_within_the_domain_of_another_cluster()
    {
        static KubeObject Space(string name, string list) => KubeObject.From(new JsonObject
        {
            ["metadata"] = new JsonObject { ["name"] = name, ["annotations"] = new JsonObject { [Allotments.Annotation] = list } },
        });
        Allotments table =
            new([Space("b", "y=*.shop.test,y=81-82,y=www.x.a.own.test,y=9-1,90"), Space("a", "x=*.shop.test,x=80-81")], "own.test");
        ObjectKey first = new("a", "x");
        Assert.Equal((first, false), table.Find("WWW.shop.test"));
        Assert.Equal((first, false), table.Find("www.x.a.own.test"));
        Assert.Equal((first, true), table.Find("x.a.own.test"));
        Assert.Null(table.Find("shop.test"));
        Assert.Equal([first, first], table.Ports.Values);
        Assert.Equal(5, table.FaultsOf(new ObjectKey("b", "y")).Count());
    }

    [Fact]
    public async Task A_held_cluster_evicts_no_pod_until_it_is_released()
    {
        await using HostedTenant tenant = new(more: """, "holdPods": true""");
        await tenant.StartAsync();
        using KubeClient client = tenant.Connect();
        async Task<IEnumerable<KubeObject>> PodsAsync() => (await client.ListAsync(Resources.Pods, "default", None)).Items;
        await ApplyAsync(client, """
            # The Job's pod shows that the controllers have seen the other objects.
            {apiVersion: v1, kind: Node, metadata: {name: one}, spec: {taints: [{key: down, effect: NoExecute}]}}
            ---
            {apiVersion: v1, kind: ServiceAccount, metadata: {name: default}}
            ---
            {apiVersion: v1, kind: Pod, metadata: {name: bare}, spec: {nodeName: one, containers: [{name: a, image: a}]}}
            ---
            apiVersion: batch/v1
            kind: Job
            metadata: {name: later}
            spec: {template: {spec: {restartPolicy: Never, containers: [{name: a, image: a}]}}}
            """);
        Assert.DoesNotContain(await TestKit.Wait.ForAsync(PodsAsync, static pods => pods.Count() == 2), static pod => pod.IsDeleting);

        await tenant.StopAsync();
        JsonObject released = JsonObject.Create(tenant.Settings.Spec)!;
        released.Remove("holdPods");
        tenant.Settings = tenant.Settings with { Spec = JsonElement.Parse(released.ToJsonString()) };
        await tenant.StartAsync(hasData: true);
        await TestKit.Wait.ForAsync(PodsAsync, static pods => !pods.Any(static pod => pod is { Name: "bare", IsDeleting: false }));
    }

    private static string Node(string name) => $$"""
        apiVersion: v1
        kind: Node
        metadata: {name: {{name}} }
        status: {addresses: [{type: InternalIP, address: 127.0.0.1}]}
        ---

        """;

    private static string Webhook(string url) => $$"""
        apiVersion: admissionregistration.k8s.io/v1
        kind: ValidatingWebhookConfiguration
        metadata: {name: out}
        webhooks:
        - {name: a.out.example, admissionReviewVersions: [v1], sideEffects: None, clientConfig: {url: "{{url}}"},
           objectSelector: {matchLabels: {a: b} },
           rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [configmaps]}]}
        """;

    private static JsonNode Map() => JsonNode.Parse("""{"metadata": {"generateName": "m", "labels": {"a": "b"}}}""")!;

    private static async Task ApplyAsync(KubeClient client, string yaml)
    {
        foreach (JsonObject one in ManifestFiles.Parse(Encoding.UTF8.GetBytes(yaml), "test"))
        {
            await (one.Text("kind") == "Node" ? client.CreateAsync(Resources.Nodes, "", one, None)
                : new Applier(client, "test", TimeProvider.System).ApplyAsync([one], "default", None));
        }
    }

    private static Task UntilRefusedAsync(KubeClient client, string reason) =>
        Patiently.UntilAsync($"no refusal says \"{reason}\"", "", async () =>
    {
        Exception? refusal = await Record.ExceptionAsync(() => client.CreateAsync(Resources.ConfigMaps, "default", Map(), None));
        return refusal?.Message.Contains(reason, StringComparison.Ordinal) == true ? null : refusal?.Message ?? "it was allowed";
    }, None);
}
