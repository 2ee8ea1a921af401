using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Tenants;
using Kapell.Component;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Testing;
using Kapell.TestKit;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Hosting;

/// <summary>Tests the controller and the router on an API server without nodes. The test plays the kubelet.</summary>
public sealed class ManagerTests : IAsyncLifetime
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;
    private static readonly Polling Patiently = new(TimeProvider.System, TimeSpan.FromMinutes(3));
    private static readonly TenantState Healthy = new("", "", "", "", []);
    private readonly HostedTenant[] _tenants = [new(), new(), new()]; // at the pod IPs 192.0.2.1 to 192.0.2.3
    private readonly Socket _listener = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
    private readonly CancellationTokenSource _ending = new();
    private TestCluster _cluster = null!; // set by InitializeAsync
    private Task _managing = Task.CompletedTask;

    private KubeClient Client => _cluster.Client;

    public async ValueTask InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(new TestClusterOptions { ApiServerOnly = true }, None);
        await _cluster.ApplyAsync(HostingManifest.ForAnyCluster("localhost/k:1", "localhost:7443", 7443), None);
        _listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        _listener.Listen();
        RestConfig account = Kubeconfig.Parse(_cluster.KubeconfigFor("system:serviceaccount:kube-system:kapell-hosting"), "", "test")
            .ToRestConfig();
        HostingSettings settings = HostingCommand.Read($"{_listener.LocalEndPoint}", "localhost/k:1") with
        {
            Reach = (pod, port) => new(IPAddress.Loopback,
                _tenants[pod.GetAddressBytes()[3] - 1].OwnPorts is var own && port == TenantState.Port ? own.State : own.Api),
        };
        HostingService service =
            new(new KubeClient(account, TimeProvider.System), settings, TimeProvider.System, NullLoggerFactory.Instance);
        _managing = service.RunAsync(() => _listener, static (manage, running) => manage(running), _ending.Token);
    }

    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync();
        await _managing;
        _listener.Dispose();
        _ending.Dispose();
        await Task.WhenAll(_tenants.Select(static t => t.DisposeAsync().AsTask()));
        await _cluster.DisposeAsync();
    }

    [Fact]
    public async Task A_connection_wakes_a_sleeping_cluster_and_a_lost_claim_is_not_replaced()
    {
        await CreateAsync("a");
        ObjectKey volume = new("default", (await UntilAsync("a", Phases.Starting)).Status.Text("volume"));
        await RunPodAsync(volume, "--has-data=false");
        KubeObject secret = await Client.GetAsync(Resources.Secrets, new ObjectKey("default", "a-kubeconfig"), None);
        RestConfig config = Kubeconfig.Parse(TenantKeys.EntryOf(secret, "value"), "", "test").ToRestConfig();
        using KubeClient before = new(config, TimeProvider.System), after = new(config, TimeProvider.System);
        await before.CreateAsync(Resources.ConfigMaps, "default", JsonNode.Parse("""{"metadata": {"name": "kept"}}""")!, None);
        using KubeClient stranger = new(config with { TlsServerName = "b.default.kapell.internal" }, TimeProvider.System);
        await Assert.ThrowsAsync<HttpRequestException>(() => stranger.GetPathAsync("/version", None));

        await SleepAsync(volume, "1");
        Task<KubeObject> reading = after.GetAsync(Resources.ConfigMaps, new ObjectKey("default", "kept"), None);
        await RunPodAsync(volume, "--has-data=true");
        Assert.Equal("kept", (await reading).Name);

        await SleepAsync(volume, "2");
        await Client.DeleteAsync(Resources.PersistentVolumeClaims, volume, DeleteOptions.None, None);
        using TcpClient node = new("127.0.0.1", config.Server.Port);
        await node.GetStream().WriteAsync("a.default.kapell.internal\n"u8.ToArray(), None);
        Assert.Contains($"the claim {volume.Name} is missing", MessageOf(await UntilAsync("a", Phases.Failed)), StringComparison.Ordinal);
        Assert.Null(await Client.FindAsync(Resources.Pods, volume, None));
    }

    [Fact]
    public async Task Three_replicas_keep_a_write_when_the_founder_loses_its_claim_and_through_an_upgrade()
    {
        await CreateAsync("a", "{replicas: 3}");
        await RunPodsAsync("1");
        ObjectKey first = new("default", (await UntilAsync("a", Phases.Ready)).Status.Text("volume"));
        KubeObject secret = await Client.GetAsync(Resources.Secrets, new ObjectKey("default", "a-kubeconfig"), None);
        using KubeClient user = new(Kubeconfig.Parse(TenantKeys.EntryOf(secret, "value"), "", "test").ToRestConfig(), TimeProvider.System);
        KubeObject kept = await user.CreateAsync(Resources.Secrets, "default", JsonNode.Parse("""{"metadata": {"name": "a"}}""")!, None);
        Task ReadAsync() => Patiently.UntilAsync("the write is lost", "",
            async () => (await user.GetAsync(Resources.Secrets, kept.Key, None)).Uid == kept.Uid ? null : "", None);

        ClusterLayout layout = _tenants[0].Settings.Layout;
        ulong member = layout.Record.Read().Member;
        await _tenants[0].StopAsync();
        Directory.Delete(layout.DataDir, recursive: true);
        await Client.MergeAsync(Resources.PersistentVolumeClaims, first, new() { ["metadata"] = new JsonObject { ["finalizers"] = null } },
            None);
        await Client.DeleteAsync(Resources.PersistentVolumeClaims, first, DeleteOptions.None, None);
        await Client.DeleteAsync(Resources.Pods, first, DeleteOptions.None, None);
        await ReadAsync();

        await CreateAsync("a", "{replicas: 3, version: next}");
        await RunPodsAsync("next");
        Assert.NotEqual(member, layout.Record.Read().Member);
        await ReadAsync();
    }

    [Fact]
    public async Task Objects_of_others_are_neither_overwritten_nor_mounted()
    {
        await _cluster.ApplyAsync("""
            apiVersion: v1
            kind: Secret
            metadata: {name: a-kubeconfig}
            stringData: {value: mine}
            ---
            apiVersion: v1
            kind: PersistentVolumeClaim
            metadata: {name: database}
            spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
            """, None);
        await CreateAsync("a");
        await CreateAsync("b", "{volume: database}");
        await CreateAsync("c", "{from: {volume: database}}");
        Assert.Contains("belongs to something else", MessageOf(await UntilAsync("a", Phases.Failed)), StringComparison.Ordinal);
        Assert.Contains("lacks the label", MessageOf(await UntilAsync("b", Phases.Failed)), StringComparison.Ordinal);
        Assert.Contains("lacks the label", MessageOf(await UntilAsync("c", Phases.Failed)), StringComparison.Ordinal);
        Assert.Equal("mine", TenantKeys.EntryOf(await Client.GetAsync(Resources.Secrets, new ObjectKey("default", "a-kubeconfig"), None),
            "value"));
        Assert.Empty((await Client.ListAsync(Resources.Pods, "default", None)).Items);
        foreach (string wrong in (string[])["{memory: 10Mi}", "{sleepAfterSeconds: 1}", "{replicas: 2}", "{version: $(X)}",
            "{nodeGroups: [{name: a, kind: Pods, min: 3, max: 2}]}", "{volume: a, from: {volume: b}}", "{from: {}}",
            "{backup: {bucket: 'https://localhost/a'}}"])
        {
            Assert.Matches("is invalid|not declared|unknown field", (await Record.ExceptionAsync(() => CreateAsync("d", wrong)))?.Message);
        }
    }

    [Fact]
    public async Task Keys_pass_only_to_one_successor_of_a_deleted_cluster()
    {
        await CreateAsync("a");
        string withKeys = $"{{from: {{volume: {(await FirstPodAsync()).Name}, keepKeys: true}}}}";
        Task<KubeObject?> KubeconfigAsync() => Client.FindAsync(Resources.Secrets, new ObjectKey("default", "b-kubeconfig"), None);
        await CreateAsync("b", withKeys);
        await UntilAsync("b", Phases.Failed, "the Cluster a uses the keys");
        Assert.Null(await KubeconfigAsync());

        await Client.DeleteAsync(HostedCluster.Resource, new ObjectKey("default", "a"), DeleteOptions.None, None);
        await Wait.ForAsync(KubeconfigAsync, static secret => secret is not null);
        await CreateAsync("c", withKeys);
        await UntilAsync("c", Phases.Failed, "the Cluster b uses the keys");
    }

    [Fact]
    public async Task An_idle_cluster_stays_awake_while_only_its_pod_holds_its_claim()
    {
        await CreateAsync("a", "{sleepAfterSeconds: 10}");
        KubeObject pod = await FirstPodAsync();
        await Client.DeleteAsync(Resources.PersistentVolumeClaims, pod.Key, DeleteOptions.None, None);
        await RunPodAsync(pod, 0);
        await UntilAsync("a", Phases.Ready, "is being deleted");
        Assert.Equal(pod.Uid, (await FirstPodAsync()).Uid);
    }

    [Fact]
    public void A_door_stays_awake_while_a_connection_is_open()
    {
        (FakeTimeProvider time, int changes, TimeSpan minute) = (new(), 0, TimeSpan.FromMinutes(1));
        Door door = new(isAwake: false, () => changes++, time);
        Task asleep = door.TryEnter()!;
        time.Advance(2 * minute);
        door.SleepIfIdle(minute);
        door.Leave();
        door.SleepIfIdle(minute);
        Assert.Equal((true, 1, false), (door.IsAwake, changes, asleep.IsCompleted));
        door.Serve(IPAddress.Loopback);
        time.Advance(minute);
        door.SleepIfIdle(minute);
        Assert.Equal((false, true, false), (door.IsAwake, asleep.IsCompleted, door.Address.IsCompleted));
        bool Enters(int client) => door.TryEnter(client: (ulong)client) is not null;
        Assert.Equal(Door.ConnectionsMax, Enumerable.Range(0, Door.ConnectionsMax + 1).Count(Enters));
    }

    [Fact]
    public void A_cluster_that_an_upgrade_has_woken_sleeps_again_unless_a_client_came()
    {
        Door door = new(isAwake: false, static () => { }, new FakeTimeProvider());
        door.WakeForUpgrade();
        Assert.True(door.IsAwake);
        door.SleepIfIdle(TimeSpan.FromHours(1));
        Assert.False(door.IsAwake);
        door.WakeForUpgrade();
        _ = door.TryEnter();
        door.Leave();
        door.WakeForUpgrade();
        door.SleepIfIdle(TimeSpan.FromHours(1));
        Assert.True(door.IsAwake);
    }

    [Fact]
    public void Few_clusters_are_upgraded_together_and_failed_upgrades_stop_no_other()
    {
        FakeTimeProvider time = new();
        UpgradeTurns turns = new(time);
        Assert.Equal(UpgradeTurns.TurnsMax, Enumerable.Range(0, 100).Count(i => turns.TryTake($"{i}")));
        turns.Release("0");
        Assert.Equal((true, true, false), (turns.TryTake("1"), turns.TryTake("98"), turns.TryTake("99")));
        time.Advance(UpgradeTurns.Life);
        Assert.True(turns.TryTake("99"));
    }

    [Fact]
    public async Task A_forbidden_node_is_deleted_while_its_control_plane_does_not_answer()
    {
        await CreateAsync("a");
        string uid = (await UntilAsync("a", Phases.Starting)).Uid;
        await Client.CreateAsync(Resources.Pods, "default", JsonNode.Parse($$"""
            {"metadata": {"name": "node", "labels": {"{{HostedCluster.Label}}": "a", "{{TenantObjects.NodeLabel}}": "small-0"},
              "ownerReferences": [{"apiVersion": "kapell.io/v1alpha1", "kind": "Cluster", "name": "a", "uid": "{{uid}}"}]},
             "spec": {"containers": [{"name": "a", "image": "a"}]} }
            """)!, None);
        Assert.Null(await _cluster.UntilAsync(() => Client.FindAsync(Resources.Pods, new ObjectKey("default", "node"), None),
            static pod => pod is null, None));
    }

    [Fact]
    public async Task The_status_names_why_a_pod_does_not_run_and_an_evicted_pod_is_replaced()
    {
        await CreateAsync("a");
        KubeObject pod = await FirstPodAsync();
        string name = pod.Spec.Items("containers").Single().Text("name");
        await SetStatusAsync(pod, new { conditions = new[] { new { type = "PodScheduled", status = "False", message = "no room" } } });
        await UntilAsync("a", Phases.Starting, "waits for a node: no room");

        object state = new { waiting = new { reason = "ErrImagePull" } };
        await SetStatusAsync(pod, new { containerStatuses = new[] { new { name, state } } });
        await UntilAsync("a", Phases.Failed, "kapell images build --node makes the image");

        state = new { waiting = new { reason = "CrashLoopBackOff" } };
        object lastState = new { terminated = new { exitCode = 137, reason = "OOMKilled" } };
        await SetStatusAsync(pod, new { containerStatuses = new[] { new { name, state, lastState } } });
        await UntilAsync("a", Phases.Failed, "ended (OOMKilled)");

        lastState = new { terminated = new { exitCode = 1, reason = "Error", message = "kapell 1\n  store\nkapell: why\n  next: how\n" } };
        await SetStatusAsync(pod, new { containerStatuses = new[] { new { name, state, lastState } } });
        Assert.Equal(
            $"the pod {pod.Name} ended (Error): kapell: why; how", MessageOf(await UntilAsync("a", Phases.Failed, "ended (Error)")));

        await SetStatusAsync(pod, new { phase = "Failed" });
        await Wait.ForAsync(() => Client.FindAsync(Resources.Pods, pod.Key, None), next => next is not null && next.Uid != pod.Uid);
    }

    [Fact]
    public async Task Node_pods_and_health_follow_the_control_plane_within_what_the_namespace_and_the_spec_allow()
    {
        await CreateAsync("a", "{nodeGroups: [{name: small, kind: Pods, max: 2}]}");
        KubeObject pod = await FirstPodAsync();
        TenantState report = new("", "", "", "", ["small-a", "small-b", "small-c", "other-a"]);
        await using (await TenantPort.StartAsync(
            new IPEndPoint(IPAddress.Loopback, _tenants[0].OwnPorts.State),
            TenantKeys.Find(await Client.GetAsync(Resources.Secrets, pod.Key, None))!.Token,
            (path, _, _) => Task.FromResult<JsonObject?>(
                path == TenantState.InvitePath ? new JsonObject { ["token"] = "token", ["hash"] = "hash" } : report.ToJson())))
        {
            await SetStatusAsync(pod, new { podIP = "192.0.2.1" });
            await UntilAsync("a", Phases.Ready, "need the namespace's label");
            Assert.Empty(await NodesAsync());

            JsonObject allowed = new() { ["labels"] = new JsonObject { [NodePods.AllowLabel] = "allowed" } };
            await Client.MergeAsync(Resources.Namespaces, new ObjectKey("", "default"), new() { ["metadata"] = allowed }, None);
            await Wait.ForAsync(NodesAsync, static nodes => nodes == "small-a small-b");
            KubeObject fence = await Client.GetAsync(LiveFacts.ResourceOf(ObjectKind.Policy), new("default", pod.Name + "-nodes"), None);
            Assert.Contains("\"except\":[\"10.0.0.0/8\"", $"{fence.Spec}", StringComparison.Ordinal);

            report = report with { Nodes = ["small-b"], Faults = "backup: no room" };
            await Wait.ForAsync(NodesAsync, static nodes => nodes == "small-b");
            await UntilAsync("a", Phases.Ready, "backup: no room");

            // A former node's claim stays until the control plane confirms that no volume lies in it.
            Task<KubeObject?> ClaimAsync() =>
                Client.FindAsync(Resources.PersistentVolumeClaims, new ObjectKey("default", pod.Name + "-small-a"), None);
            report = report with { Holders = ["small-a"], Volumes = [new("small-a", "shop/db", "2999-01-01T00:00:00Z")] };
            await UntilAsync("a", Phases.Ready, "raise the max of its group");
            Assert.True(HostedCluster.IsLasting(await ClaimAsync()));
            report = report with { Holders = [], Volumes = [] };
            await Wait.ForAsync(ClaimAsync, static claim => !HostedCluster.IsLasting(claim));

            report = report with { NotReady = "the store is full" };
            await UntilAsync("a", Phases.Failed, "the store is full");
        }

        // A silent control plane is not ready, and keeps its nodes.
        await UntilAsync("a", Phases.Starting);
        Assert.Equal("small-b", await NodesAsync());
    }

    [Fact]
    public async Task Requests_and_the_claim_follow_the_use_up_to_their_ceilings()
    {
        await _cluster.ApplyAsync("""
            apiVersion: storage.k8s.io/v1
            kind: StorageClass
            metadata: {name: a, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
            provisioner: a
            allowVolumeExpansion: true
            """, None);
        await CreateAsync("a", "{storageMax: 3Gi, nodeSelector: {pool: a}, tolerations: [{key: pool, operator: Exists}]}");
        KubeObject pod = await FirstPodAsync();
        Assert.Equal(("a", "pool"), (pod.Spec.Get("nodeSelector").Text("pool"), pod.Spec.Items("tolerations").First().Text("key")));
        await Client.MergeAsync(Resources.PersistentVolumeClaims, pod.Key,
            new() { ["spec"] = new JsonObject { ["storageClassName"] = "a" } }, None);
        JsonObject bound = new() { ["status"] = new JsonObject { ["phase"] = "Bound" } };
        await Client.PatchAsync(Resources.PersistentVolumeClaims, pod.Key, PatchKind.Merge, bound, RequestOptions.For("status"), None);
        TenantState report = new("", "", "", "", []);
        await using IAsyncDisposable port = await TenantPort.StartAsync(new IPEndPoint(IPAddress.Loopback, _tenants[0].OwnPorts.State),
            TenantKeys.Find(await Client.GetAsync(Resources.Secrets, pod.Key, None))!.Token,
            (_, _, _) => Task.FromResult<JsonObject?>(report.ToJson()));
        (TenantUse, PodSize)[] loads =
            [(new(300, 400 << 20, 0, 0), new(400, 512 << 20)), (new(0, 1000 << 20, 0, 3L << 30), new(1, 1 << 30)),
            (new(0, 30 << 20, 0, 0), Sizing.Least)];
        foreach ((TenantUse use, PodSize requests) in loads)
        {
            report = report with { Use = use };
            await SetStatusAsync(pod, new { podIP = "192.0.2.1", message = $"{use}" }); // the change starts a round
            await Wait.ForAsync(FirstPodAsync, now => now.Uid == pod.Uid && PodSize.Of(now, "requests") == requests);
        }

        await Wait.ForAsync(() => Client.ListAsync(Resources.Events, "default", None),
            static events =>
                events.Items.Any(static e => e.Root.Text("message").Contains("grows to 3Gi, because", StringComparison.Ordinal)));
    }

    [Fact]
    public async Task A_pod_of_the_former_release_has_the_present_hash()
    {
        await CreateAsync("a");
        KubeObject pod = await FirstPodAsync();
        string former = """{"replicas":1,"cpu":1,"memory":"1Gi","storage":"2Gi","backup":{"everyHours":6},"""
            + $"\"serverName\":\"a.default.kapell.internal\",\"volume\":\"{pod.Name}\"}}";
        Assert.Equal(TenantObjects.Digest(former), pod.Annotations[TenantObjects.SettingsAnnotation]);
    }

    [Fact]
    public async Task A_pod_whose_grown_requests_fit_no_node_is_replaced_once_by_one_with_the_least()
    {
        await CreateAsync("a");
        KubeObject first = await FirstPodAsync();
        await using IAsyncDisposable port = await PlayAsync(first, static _ => (Healthy with { Use = new(0, 400 << 20, 0, 0) }).ToJson());
        await UntilAsync("a", Phases.Ready);
        await Client.DeleteAsync(Resources.Pods, first.Key, DeleteOptions.None, None);
        KubeObject grown = await FirstPodAsync();
        Assert.Equal(512 << 20, PodSize.Of(grown, "requests").Memory);

        static object Unschedulable(string message) =>
            new { conditions = new[] { new { type = "PodScheduled", status = "False", message } } };
        await SetStatusAsync(grown, Unschedulable("pod has unbound immediate PersistentVolumeClaims"));
        await UntilAsync("a", Phases.Starting, "unbound");
        Assert.Equal(grown.Uid, (await FirstPodAsync()).Uid);
        await SetStatusAsync(grown, Unschedulable("1 Insufficient memory"));
        KubeObject least = await Wait.ForAsync(FirstPodAsync, pod => pod.Uid != grown.Uid);
        Assert.Equal(Sizing.Least, PodSize.Of(least, "requests"));
        await SetStatusAsync(least, Unschedulable("1 Insufficient cpu"));
        await UntilAsync("a", Phases.Starting, "Insufficient cpu");
        Assert.Equal(least.Uid, (await FirstPodAsync()).Uid);
    }

    [Fact]
    public async Task An_obstacle_other_than_a_full_node_leaves_a_replica_its_CPU()
    {
        await CreateAsync("a", "{replicas: 3, priorityClassName: late}");
        await UntilAsync("a", Phases.Failed, "no PriorityClass");
        await _cluster.ApplyAsync("apiVersion: scheduling.k8s.io/v1\nkind: PriorityClass\nmetadata: {name: late}\nvalue: 1", None);
        Assert.Equal(100, PodSize.Of(await FirstPodAsync(), "requests").MilliCpu);
    }

    [Theory]
    [InlineData("2", 100)]
    [InlineData("200m", 1)]
    public async Task An_idle_replica_of_three_requests_CPU_unless_a_quota_is_short_of_it(string quota, long milliCpu)
    {
        await _cluster.ApplyAsync(
            "apiVersion: v1\nkind: ResourceQuota\nmetadata: {name: q}\nspec: {hard: {requests.cpu: '" + quota + "'}}", None);
        await CreateAsync("a", "{replicas: 3}");
        KubeObject first = await FirstPodAsync();
        Assert.Equal(milliCpu, PodSize.Of(first, "requests").MilliCpu);

        await using IAsyncDisposable port = await PlayAsync(first, static _ => (Healthy with { Use = new(5, 400 << 20, 0, 0) }).ToJson());
        await Wait.ForAsync(FirstPodAsync, pod => PodSize.Of(pod, "requests") == new PodSize(milliCpu, 512 << 20));
    }

    [Fact]
    public async Task No_ceiling_falls_below_what_the_store_needs()
    {
        await CreateAsync("a", "{memory: 8Gi, storageMax: 8Gi}");
        KubeObject pod = await FirstPodAsync();
        await using IAsyncDisposable port = await PlayAsync(pod, static _ => (Healthy with { Use = new(0, 0, 400 << 20, 0) }).ToJson());
        await UntilAsync("a", Phases.Ready);
        foreach (string tooLow in (string[])["{memory: 8Gi, storageMax: 3Gi}", "{memory: 8Gi}", "{memory: 3Gi, storageMax: 8Gi}"])
        {
            Assert.Matches("cannot fall below status.storeNeeds", (await Record.ExceptionAsync(() => CreateAsync("a", tooLow)))?.Message);
        }

        await CreateAsync("a", "{memory: 8Gi, storage: 20Gi}"); // an edit that the claim has not followed can be undone
        await CreateAsync("a", "{memory: 4Gi, storageMax: 4Gi}");
        await Wait.ForAsync(FirstPodAsync, next => next.Uid != pod.Uid);
    }

    [Theory]
    [InlineData("{volume: OLD}")]
    [InlineData("{from: {volume: OLD, keepKeys: true}}")]
    public async Task Restoring_an_older_volume_keeps_a_later_rotation(string restore)
    {
        async Task<KubeObject> StartAndDeleteAsync(string name, string spec)
        {
            await CreateAsync(name, spec);
            KubeObject pod = await FirstPodAsync();
            await Client.DeleteAsync(HostedCluster.Resource, new ObjectKey("default", name), DeleteOptions.None, None);
            await Client.DeleteAsync(Resources.Pods, pod.Key, DeleteOptions.None, None);
            await Client.DeleteAsync(LiveFacts.ResourceOf(ObjectKind.Policy), pod.Key, DeleteOptions.None, None);
            return pod;
        }

        string old = (await StartAndDeleteAsync("a", "{}")).Name;
        await StartAndDeleteAsync("stranger", "{credentialsGeneration: 9}");
        await StartAndDeleteAsync("b", $"{{from: {{volume: {old}, keepKeys: true}}, credentialsGeneration: 2}}");
        KubeObject restored = await StartAndDeleteAsync("c", restore.Replace("OLD", old, StringComparison.Ordinal));
        Assert.Equal(2, ControlPlanePod.SettingsOf(restored).Long("credentialsGeneration"));
    }

    [Fact]
    public async Task Three_replicas_upload_before_a_requested_sleep_and_a_failure_is_an_event()
    {
        await CreateAsync("a", "{replicas: 3, backup: {bucket: 'https://localhost/b', secret: s3}}");
        KubeObject pod = await FirstPodAsync();
        await using IAsyncDisposable port =
            await PlayAsync(pod, static path => path == TenantState.CopyPath ? throw new IOException("it is full") : Healthy.ToJson());
        await UntilAsync("a", Phases.Ready);
        await SleepAsync(pod.Key, "1");
        await Wait.ForAsync(() => Client.ListAsync(Resources.Events, "default", None),
            static events => events.Items.Any(static e => e.Root.Text("message") == "the bucket lacks the last writes: it is full"));
    }

    [Fact]
    public void The_status_claims_no_name_and_no_revocation_that_a_pod_of_the_former_release_ignores()
    {
        HostedCluster cluster = new(new KubeObject("""
            {"metadata": {"name": "a", "namespace": "b", "uid": "12345678"}, "spec": {},
             "status": {"version": "1", "dnsName": "a.b.test", "credentialsGeneration": 1}}
            """u8.ToArray()));
        TenantObjects objects = new(cluster);
        TenantKeys keys = new("ca", "key", "phrase", "token", 1) { Generation = 1 };
        KubeObject pod = KubeObject.From(objects.Own(objects.New("v1", "Pod", cluster.Volume)));
        ClusterFacts facts = new ClusterFacts(cluster, HostingCommand.Read("localhost:1", "localhost/k:1", "test"), default)
            .With(ObjectKind.Secret, cluster.Volume, KubeObject.From(objects.Secret(cluster.Volume, keys.ToData())))
            .With(ObjectKind.Pod, pod.Name, pod);
        facts = facts with { Reports = facts.Reports.Add(pod.Uid, new Outcome { Answer = JsonElement.Parse("{}") }) };

        JsonObject patch = Assert.IsType<PatchObject>(StatusReport.Write(new Situation(facts))).Patch.ObjectOrNew("status");
        Assert.Equal(["credentialsGeneration", "dnsName"], patch.Where(static f => f.Value is null).Select(static f => f.Key).Order());
        Assert.Contains("accepts revoked kubeconfigs", patch.ToJsonString(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_kind_is_deleted_only_after_its_policies_and_namespaces_can_be_deleted_afterwards()
    {
        ObjectKey space = new("", await _cluster.CreateNamespaceAsync(None));
        Task DeleteSpaceAsync() => Client.DeleteAsync(Resources.Namespaces, space, new() { DryRun = true }, None);
        Task DeleteKindAsync(bool isDryRun) => Client.DeleteAsync(new("apiextensions.k8s.io", "v1", "customresourcedefinitions"),
            new ObjectKey("", "clusters.kapell.io"), new() { DryRun = isDryRun }, None);
        await ManagingCluster.SucceedsAsync(DeleteSpaceAsync);
        await ManagingCluster.FailsAsync("-l kapell.io/guards-clusters", () => DeleteKindAsync(isDryRun: true));

        GroupVersionResource bindings = new("admissionregistration.k8s.io", "v1", "validatingadmissionpolicybindings");
        KubeList guards = await Client.ListAsync(bindings, "", new ListOptions { LabelSelector = "kapell.io/guards-clusters" }, None);
        await Task.WhenAll(guards.Items.Select(guard => Client.DeleteAsync(bindings, guard.Key, DeleteOptions.None, None)));
        await ManagingCluster.SucceedsAsync(() => DeleteKindAsync(isDryRun: false));
        await ManagingCluster.FailsAsync("could not find", () => Client.ListAsync(HostedCluster.Resource, "", None));
        await ManagingCluster.SucceedsAsync(DeleteSpaceAsync);
    }

    [Fact]
    public async Task A_node_whose_claim_a_quota_refuses_does_not_start()
    {
        await using IAsyncDisposable port = await PlayNodeAsync("", claimsMax: 1);
        await UntilAsync("a", Phases.Ready, "exceeded quota");
        Assert.Empty(await NodesAsync());

        await EditAsync(new { nodeClaims = "Preferred" });
        await Wait.ForAsync(NodesAsync, static nodes => nodes == "small-a");
        await UntilAsync("a", Phases.Ready, "end with its pod");
    }

    [Theory]
    [InlineData("{version: next}", """{"containerStatuses": [{"name": "trial", "state": {"waiting": {"reason": "Nowhere"}}}]}""")]
    [InlineData("{nodeSelector: {pool: next}}", """{"conditions": [{"type": "PodScheduled", "status": "False", "message": "Nowhere"}]}""")]
    public async Task A_new_version_or_placement_reaches_the_control_plane_only_after_a_trial_pod_has_run(string spec, string stuck)
    {
        static bool IsEdited(KubeObject pod) => pod.Spec.GetRawText().Contains("next\"", StringComparison.Ordinal);
        await CreateAsync("a");
        KubeObject pod = await FirstPodAsync();
        await using IAsyncDisposable port = await PlayAsync(pod, static _ => Healthy.ToJson());
        await UntilAsync("a", Phases.Ready);
        async Task<KubeObject[]> EditedAsync() => [.. (await Client.ListAsync(Resources.Pods, "default", None)).Items.Where(IsEdited)];

        await CreateAsync("a", spec);
        KubeObject trial = (await Wait.ForAsync(EditedAsync, static pods => pods is [_]))[0];
        Assert.Equal(pod.Uid, (await FirstPodAsync()).Uid);
        await SetStatusAsync(trial, JsonElement.Parse(stuck));
        await UntilAsync("a", Phases.Ready, "Nowhere");

        // A wake or an eviction meanwhile starts a pod like the last one.
        await Client.DeleteAsync(Resources.Pods, pod.Key, new() { PreconditionUid = pod.Uid }, None);
        Assert.False(IsEdited(await Wait.ForAsync(FirstPodAsync, next => next.Name == pod.Name)));

        await SetStatusAsync(trial, new { phase = "Succeeded" });
        await Wait.ForAsync(EditedAsync, pods => pods is [var only] && only.Name == pod.Name);
    }

    [Fact]
    public async Task The_token_goes_without_TLS_only_after_the_kubelet_has_shown_that_the_image_lacks_it()
    {
        using TcpListener port = new(IPAddress.Loopback, _tenants[0].OwnPorts.State);
        port.Start();
        async Task<string> HearAsync()
        {
            using Socket call = await port.AcceptSocketAsync(None).AsTask().WaitAsync(Wait.Deadline, None);
            byte[] first = new byte[4096];
            return System.Text.Encoding.Latin1.GetString(first, 0, await call.ReceiveAsync(first, None));
        }

        await CreateAsync("a");
        KubeObject pod = await FirstPodAsync();
        string token = TenantKeys.Find(await Client.GetAsync(Resources.Secrets, pod.Key, None))!.Token;
        await SetStatusAsync(pod, new { podIP = "192.0.2.1" });
        for (int failedHandshakes = 0; failedHandshakes < 3; failedHandshakes++)
        {
            Assert.DoesNotContain(token, await HearAsync(), StringComparison.Ordinal);
        }

        port.Stop();
        object state = new { terminated = new { exitCode = 2, message = "kapell: unknown flag: --tls" } };
        await SetStatusAsync(pod, new { containerStatuses = new[] { new { name = ControlPlanePod.ContainerName, state } } });
        KubeObject plain = await Wait.ForAsync(FirstPodAsync, next => next.Uid != pod.Uid);
        static string CommandOf(KubeObject pod) => string.Join(' ', ControlPlanePod.ContainerOf(pod).Items("command"));
        Assert.Equal("kapell cluster run --has-data=false", CommandOf(plain));
        bool hasTls = false;
        await using IAsyncDisposable played = await PlayAsync(plain, _ => new JsonObject { ["tls"] = hasTls });
        await UntilAsync("a", Phases.Ready, "without TLS; raise spec.version");

        hasTls = true; // the image was built again under its tag
        await SetStatusAsync(plain, new { message = "starts a round" });
        await UntilAsync("a", Phases.Ready, "without TLS; its next start");
        await Client.DeleteAsync(Resources.Pods, pod.Key, DeleteOptions.None, None);
        Assert.Equal("kapell cluster run --tls --has-data=true", CommandOf(await FirstPodAsync()));
    }

    [Fact]
    public async Task A_held_cluster_gets_its_nodes_claims_but_no_node_pod_until_it_is_released()
    {
        await using IAsyncDisposable port = await PlayNodeAsync("holdPods: true");
        await UntilAsync("a", Phases.Ready, "spec.holdPods");
        Assert.Equal(2, (await Client.ListAsync(Resources.PersistentVolumeClaims, "default", None)).Items.Count);
        Assert.Empty(await NodesAsync());
        await ManagingCluster.FailsAsync("default/a holds", () => Cli.Up.DroppedFlags.RefuseReleaseOfPodsAsync("true", Client, None));
        KubeObject held = await FirstPodAsync();
        Assert.Contains("holdPods", held.Spec.GetRawText(), StringComparison.Ordinal);
        await EditAsync(new { holdPods = false });
        await SetStatusAsync(await Wait.ForAsync(FirstPodAsync, pod => pod.Uid != held.Uid), new { podIP = "192.0.2.1" });
        await Wait.ForAsync(NodesAsync, static nodes => nodes == "small-a");
    }

    [Fact]
    public async Task A_tenants_pods_get_no_token_of_the_managing_cluster_and_only_their_own_Secret_and_claim()
    {
        static IEnumerable<string> RightsOf(KubeObject pod)
        {
            JsonElement container = pod.Spec.Items("containers").Single();
            Assert.False(pod.Spec.Get("automountServiceAccountToken").GetBoolean());
            Assert.DoesNotMatch("secretKeyRef|hostNetwork|hostPID|hostIPC", pod.Spec.GetRawText());
            yield return "secret " + container.Items("envFrom").Single().Get("secretRef").Text("name");
            JsonElement lasting = pod.Spec.Items("volumes").Single(static v => !v.Has("emptyDir"));
            yield return "claim " + lasting.Get("persistentVolumeClaim").Text("claimName");
            yield return container.Get("securityContext").Bool("privileged") ? "privileged" : "unprivileged";
        }

        await using IAsyncDisposable port = await PlayNodeAsync("");
        await Wait.ForAsync(NodesAsync, static nodes => nodes == "small-a");
        IReadOnlyList<KubeObject> pods = (await Client.ListAsync(Resources.Pods, "default", None)).Items;
        string volume = pods[0].Name;

        // The control plane needs its keys and its store. A node needs an invitation, its volumes, and the right to run containers.
        Assert.Equal([$"secret {volume}", $"claim {volume}", "unprivileged"], RightsOf(pods[0]));
        Assert.Equal([$"secret {volume}-join", $"claim {volume}-small-a", "privileged"], RightsOf(pods[1]));
    }

    [Fact]
    public async Task A_control_plane_that_no_machine_takes_gets_a_new_placement_without_a_trial()
    {
        await CreateAsync("a");
        KubeObject pod = await FirstPodAsync();
        await using (await PlayAsync(pod, static _ => Healthy.ToJson()))
        {
            await UntilAsync("a", Phases.Ready);
        }

        await Client.DeleteAsync(Resources.Pods, pod.Key, new() { PreconditionUid = pod.Uid }, None);
        await SetStatusAsync(await FirstPodAsync(), new { conditions = new[] { new { type = "PodScheduled", status = "False" } } });
        await CreateAsync("a", "{nodeSelector: {pool: next}}");
        await Wait.ForAsync(FirstPodAsync, next => next.Name == pod.Name && next.Spec.Has("nodeSelector"));
    }

    /// <summary>Answers the manager in place of a first replica's control plane.</summary>
    private async Task<IAsyncDisposable> PlayAsync(KubeObject pod, Func<string, JsonObject> answer)
    {
        TenantKeys keys = TenantKeys.Find(await Client.GetAsync(Resources.Secrets, pod.Key, None))!;
        IAsyncDisposable port = await TenantPort.StartAsync(new IPEndPoint(IPAddress.Loopback, _tenants[0].OwnPorts.State), keys.Token,
            (path, _, _) => Task.FromResult<JsonObject?>(answer(path)));
        await SetStatusAsync(pod, new { podIP = "192.0.2.1" });
        return port;
    }

    /// <summary>Creates the Cluster a, and plays a control plane that wants the node small-a.</summary>
    private async Task<IAsyncDisposable> PlayNodeAsync(string spec, int claimsMax = 2)
    {
        await _cluster.ApplyAsync($$"""
            apiVersion: v1
            kind: Namespace
            metadata: {name: default, labels: {kapell.io/node-pods: allowed} }
            ---
            {apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {persistentvolumeclaims: "{{claimsMax}}"} } }
            """, None);
        object status = new { hard = new { persistentvolumeclaims = $"{claimsMax}" }, used = new { persistentvolumeclaims = "0" } };
        await Client.PatchAsync(LiveFacts.Quotas, new("default", "q"), PatchKind.Merge, JsonSerializer.SerializeToNode(new { status })!,
            RequestOptions.For("status"), None);
        await CreateAsync("a", $"{{nodeGroups: [{{name: small, kind: Pods, max: 1}}], {spec}}}");
        return await PlayAsync(await FirstPodAsync(), static _ => (Healthy with { Nodes = ["small-a"] }).ToJson());
    }

    private async Task EditAsync(object spec) => await Client.MergeAsync(
        HostedCluster.Resource, new("default", "a"), JsonSerializer.SerializeToNode(new { spec })!.AsObject(), None);

    private async Task<string> NodesAsync()
    {
        KubeList pods = await Client.ListAsync(Resources.Pods, "default", None);
        return string.Join(' ', pods.Items.Select(static p => p.Labels.GetValueOrDefault(TenantObjects.NodeLabel)).OfType<string>());
    }

    private async Task<KubeObject> FirstPodAsync() =>
        (await Wait.ForAsync(() => Client.ListAsync(Resources.Pods, "default", None), static pods => pods.Items.Count > 0)).Items[0];

    private async Task SetStatusAsync(KubeObject pod, object status) => await Client.PatchAsync(
        Resources.Pods, pod.Key, PatchKind.Merge, JsonSerializer.SerializeToNode(new { status })!, RequestOptions.For("status"), None);

    private Task<KubeObject> UntilAsync(string name, string phase, string message) => Wait.ForAsync(
        () => Client.GetAsync(HostedCluster.Resource, new ObjectKey("default", name), None),
        cluster => cluster.Status.Text("phase") == phase
            && cluster.Status.Items("conditions").Any(c => c.Text("message").Contains(message, StringComparison.Ordinal)),
        static cluster => $"{cluster.Status}");

    private static string MessageOf(KubeObject cluster) => cluster.Status.Items("conditions").First().Text("message");

    private Task CreateAsync(string name, string spec = "{}") =>
        _cluster.ApplyAsync($"apiVersion: kapell.io/v1alpha1\nkind: Cluster\nmetadata: {{name: {name}}}\nspec: {spec}", None);

    private Task<KubeObject> UntilAsync(string name, string phase) => _cluster.UntilAsync(
        () => Client.GetAsync(HostedCluster.Resource, new ObjectKey("default", name), None), c => c.Status.Text("phase") == phase, None);

    private async Task RunPodAsync(ObjectKey volume, string flag)
    {
        KubeObject pod = (await _cluster.UntilAsync(() => Client.FindAsync(Resources.Pods, volume, None), static p => p is not null,
            None))!;
        Assert.Equal(flag, pod.Spec.Items("containers").Single().Items("command").Last().ToString());
        await RunPodAsync(pod, 0);
        await UntilAsync("a", Phases.Ready);
    }

    private async Task RunPodAsync(KubeObject pod, int replica)
    {
        ObjectKey keys = new("default", pod.Labels[TenantObjects.VolumeLabel]);
        _tenants[replica].Settings = _tenants[replica].Settings with
        {
            Spec = JsonElement.Parse(pod.Spec.Items("containers").Single().Items("env").First().Text("value")),
            Keys = TenantKeys.Find(await Client.GetAsync(Resources.Secrets, keys, None))!,
            Replica = replica,
            PortsOf = i => _tenants[i].OwnPorts,
        };
        _tenants[replica].Begin(hasData: false); // as when the first pod's container restarts
        JsonObject status = new() { ["status"] = new JsonObject { ["podIP"] = $"192.0.2.{replica + 1}" } };
        await Client.PatchAsync(Resources.Pods, pod.Key, PatchKind.Merge, status, RequestOptions.For("status"), None);
    }

    /// <summary>Runs the pods of the Cluster a, until it is Ready at this version, and not Degraded.</summary>
    private Task RunPodsAsync(string version) => Patiently.UntilAsync("the replicas do not work", "", async () =>
    {
        KubeObject cluster = await Client.GetAsync(HostedCluster.Resource, new ObjectKey("default", "a"), None);
        foreach ((int replica, string name) in new HostedCluster(cluster).ReplicaNames.Index())
        {
            KubeObject? pod = await Client.FindAsync(Resources.Pods, new ObjectKey("default", name), None);
            if (pod is null || !pod.Status.Has("podIP") || !_tenants[replica].IsRunning)
            {
                await _tenants[replica].StopAsync();
                await (pod is null ? Task.CompletedTask : RunPodAsync(pod, replica));
            }

            if (await Client.FindAsync(Resources.Pods, new ObjectKey("default", name + TrialPods.Suffix), None) is { } trial && replica > 0
                && !PodFacts.HasEnded(trial))
            {
                await SetStatusAsync(trial, new { phase = "Succeeded" }); // two of three suffice
            }
        }

        return cluster.Status.Text("version") == version
            && cluster.Status.Items("conditions").All(static c => c.Text("reason") is Phases.Ready or "NoFault")
            ? null : $"{cluster.Status}";
    }, None);

    private async Task SleepAsync(ObjectKey volume, string request)
    {
        await Client.AnnotateAsync(HostedCluster.Resource, new ObjectKey("default", "a"), HostedCluster.SleepAnnotation, request, None);
        await UntilAsync("a", Phases.Sleeping);
        await _cluster.UntilAsync(() => Client.FindAsync(Resources.Pods, volume, None), static pod => pod is null, None);
        await _tenants[0].StopAsync();
    }
}
