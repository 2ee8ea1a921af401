using System.Text.Json.Nodes;
using Kapell.Cli.Hosted;
using Kapell.Cli.Up;
using Kapell.Client;
using Kapell.Cluster.Restoring;
using Kapell.Cluster.Servers;
using Kapell.Cluster.Tenants;
using Kapell.Component;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Storage.Backups;
using Xunit;
using static Kapell.Cluster.Tests.Hosting.ManagingCluster;
using Wait = Kapell.TestKit.Wait;

namespace Kapell.Cluster.Tests.Hosting;

/// <summary>Tests that no edit, deletion or restore loses a hosted cluster's data, with the real commands and control planes.</summary>
[Collection(nameof(ManagingCluster))]
public sealed class HostedLifeTests
{
    private static readonly CancellationToken None = CancellationToken.None;
    private static readonly ObjectKey Kept = new("default", "kept");

    [Fact]
    public async Task A_cluster_outlives_refused_edits_and_the_deletion_of_its_parts()
    {
        await using ManagingCluster host = await StartAsync();
        KubeClient user = await host.CreateAsync("a", "{deletionProtection: true}");
        await user.CreateAsync(Resources.ConfigMaps, "default", Named("kept"), None);
        ObjectKey volume = Key((await host.GetAsync("a")).Volume);
        (GroupVersionResource, ObjectKey)[] guarded = [(HostedCluster.Resource, Key("a")), (Resources.Secrets, volume),
            (Resources.PersistentVolumeClaims, volume), (Resources.Namespaces, new("", Space))];
        foreach ((GroupVersionResource resource, ObjectKey key) in guarded)
        {
            await FailsAsync("deletionProtection", () => host.Client.DeleteAsync(resource, key, new() { DryRun = true }, None));
        }

        await host.Client.DeleteAsync(Resources.Namespaces, new("", await host.Cluster.CreateNamespaceAsync(None)), new(), None);
        string pod = (await host.Client.GetAsync(Resources.Pods, volume, None)).Uid;
        await host.EditAsync("a", new { deletionProtection = false, priorityClassName = "none" });
        await host.UntilAsync("a", Phases.Ready, "no PriorityClass");
        await host.EditAsync("a", new { priorityClassName = (string?)null, memory = "4Gi" });
        await host.UntilAsync("a", Phases.Ready, "exceeded quota");
        Assert.Equal(pod, (await host.Client.GetAsync(Resources.Pods, volume, None)).Uid);

        // A refused edit holds up no revocation, because the pod goes on.
        using HttpRequestMessage request = new(HttpMethod.Get, "api/v1/configmaps?watch=1");
        using HttpResponseMessage watch = (await user.SendAsync(request, None)).EnsureSuccessStatusCode();
        await host.RunAsync("rotate a");
        await Assert.ThrowsAsync<HttpRequestException>(() => watch.Content.CopyToAsync(Stream.Null, None).WaitAsync(Wait.Deadline, None));
        await FailsAsync("revoked", () => user.GetAsync(Resources.ConfigMaps, Kept, None));
        await host.EditAsync("a", new { priorityClassName = "none" });
        await host.RunAsync("rotate a");
        Assert.Equal(pod, (await host.Client.GetAsync(Resources.Pods, volume, None)).Uid);

        // The quota has room for the new pod, but not for both.
        await host.EditAsync("a", new { priorityClassName = (string?)null, memory = "3Gi", storage = "3Gi" });
        await host.UntilAsync("a", static c => c.Object.Status.Get("limits").Text("memory") == "3Gi");
        await Wait.ForAsync(() => host.Client.GetAsync(Resources.PersistentVolumeClaims, volume, None),
            static claim => claim.Status.Get("capacity").Text("storage") == "3Gi");

        await host.RunAsync("sleep a", Creator);
        Assert.Matches("a +Sleeping", await host.RunAsync("list", Creator));
        await host.EditAsync("a", new { memory = "4Gi" });
        foreach (ObjectKey secret in (ObjectKey[])[Key("a-kubeconfig"), volume])
        {
            await host.Client.DeleteAsync(Resources.Secrets, secret, DeleteOptions.None, None);
            await SucceedsAsync(() => host.Client.GetAsync(Resources.Secrets, secret, None));
        }

        user = host.Connect(await host.RunAsync("kubeconfig a"));
        await ReadsKeptAsync(user);
        await host.Client.DeleteAsync(Resources.PersistentVolumeClaims, volume, DeleteOptions.None, None);
        await host.UntilAsync("a", Phases.Ready, "is being deleted");
        await FailsAsync("stays awake", () => host.RunAsync("sleep a"));
        await FailsAsync("disruption budget", () => EvictAsync(host, volume.Name));

        await host.MergeAsync(HostedCluster.Resource, Key("a"), new { metadata = new { finalizers = (string[])["a.example/hold"] } });
        await FailsAsync("its data would end", () => host.RunAsync("delete a"));
        await FailsAsync("cannot delete", () => host.RunAsync("delete a --purge", Creator));
        Assert.False((await host.GetAsync("a")).Object.IsDeleting);
        await host.Client.DeleteAsync(HostedCluster.Resource, Key("a"), DeleteOptions.None, None);
        await host.UntilAsync("a", Phases.Deleting, "a.example/hold");
        await ReadsKeptAsync(user);
        await host.RunAsync("delete a --purge");
        Assert.Null(await host.Client.FindAsync(Resources.Secrets, volume, None));
    }

    [Fact]
    public async Task Every_restore_brings_back_data_keys_and_spec_and_no_two_clusters_get_the_same_keys()
    {
        SortedDictionary<string, byte[]> bucket = [];
        await using ManagingCluster host = await StartAsync(bucket);
        KubeClient user = await host.CreateAsync("a", "{memory: 700Mi, backup: {bucket: 'https://localhost/b', secret: s3}}");
        await user.CreateAsync(Resources.ConfigMaps, "default", Named("kept"), None);
        HostedCluster first = await host.UntilAsync("a", static c => c.Object.Annotations.ContainsKey(HostedCluster.VolumeAnnotation));
        string phrase = RecoveryPhrase.Show(host.Pods.Running.Single().Keys.Phrase);
        JsonObject saved = ObjectRestore.Fresh(first.Object.ToNode(), isBuiltIn: false);
        JsonObject fork = new TenantObjects(first).New(HostedCluster.Resource.ApiVersion, "Cluster", "b");
        fork.ObjectOrNew("spec").ObjectOrNew("from")["volume"] = first.Volume;

        await host.RunAsync("delete a", Creator);
        KubeClient creator = host.As(Creator);
        await FailsAsync("needs the right",
            () => creator.CreateAsync(HostedCluster.Resource, Key(""), fork, new() { DryRun = true }, None));
        await FailsAsync("needs the right",
            () => creator.CreateAsync(HostedCluster.Resource, Key(""), saved, new() { DryRun = true }, None));
        fork["spec"] = JsonNode.Parse("""{"nodeProvider": {"address": "localhost:1", "secret": "s3"}}""");
        await FailsAsync("the Secrets that they name",
            () => creator.CreateAsync(HostedCluster.Resource, Key(""), fork, new() { DryRun = true }, None));
        await host.Client.CreateAsync(HostedCluster.Resource, Space, saved, None);
        await ReadsKeptAsync(user);

        await host.RunAsync("delete a");
        await host.RunAsync($"restore renamed --volume {first.Volume}");
        Assert.Equal("700Mi", (await host.GetAsync("renamed")).Object.Spec.Text("memory"));
        Assert.Matches($@"restore --kubeconfig \S+ renamed -n team --volume {first.Volume} ", await host.RunAsync("delete renamed"));
        Assert.Matches("renamed +Deleted", await host.RunAsync("list"));

        await host.CreateAsync("past", $"{{from: {{volume: {first.Volume}, keepKeys: true}}}}");
        await FailsAsync("the Cluster past uses the keys", () => host.RunAsync("restore renamed"));
        Assert.False((await host.GetAsync("renamed")).Object.Status.Has("authority"));
        await host.RunAsync("delete past --purge");
        await host.RunAsync("delete renamed --purge");
        await Wait.ForAsync(() => host.Client.ListAsync(Resources.Secrets, Space, None), static secrets => secrets.Items.Count == 0);
        await Wait.UntilAsync(() => !host.Pods.Running.Any());

        // Only the bucket and the phrase are left.
        using Up.MemoryBucket copies = new(bucket);
        ClusterNamespace space = new(host.As(Editor), Space, TimeProvider.System);
        await new ClusterCopies(space, new ClusterActions(space, TimeProvider.System, TextWriter.Null))
            .RestoreAsync("a", await BucketBackup.FindAsync(copies, "https://localhost/b", phrase, null), [], null);
        await ReadsKeptAsync(user);
        Assert.Equal("700Mi", (await host.GetAsync("a")).Object.Spec.Text("memory"));
    }

    [Fact]
    public async Task A_rotation_outlives_the_purge_of_its_volume_in_the_bucket_and_in_an_older_volume()
    {
        const string Backup = "backup: {bucket: 'https://localhost/b', secret: s3}";
        SortedDictionary<string, byte[]> bucket = [];
        await using ManagingCluster host = await StartAsync(bucket);
        await host.CreateAsync("old");
        string volume = (await host.GetAsync("old")).Volume, phrase = RecoveryPhrase.Show(host.Pods.Running.Single().Keys.Phrase);
        await host.RunAsync("delete old");
        await Wait.UntilAsync(() => !host.Pods.Running.Any());
        await host.CreateAsync("a", $"{{from: {{volume: {volume}, keepKeys: true}}, {Backup}}}");
        TenantSettings pod = host.Pods.Running.Single();
        await SucceedsAsync(() => new TenantClient(TimeProvider.System)
            .CallAsync(new(System.Net.IPAddress.Loopback, pod.Ports.State), pod.Keys.Token, TenantState.CopyPath, [], None));
        await host.RunAsync("rotate a");
        long generation = (await host.GetAsync("a")).Object.Spec.Long("credentialsGeneration");
        await host.RunAsync("delete a --purge");
        await Wait.UntilAsync(() => !host.Pods.Running.Any());

        using Up.MemoryBucket copies = new(bucket);
        BucketBackup found = await BucketBackup.FindAsync(copies, "https://localhost/b", phrase, null);
        TenantKeys older = TenantKeys.Find(await host.Client.GetAsync(Resources.Secrets, Key(volume), None))!;
        Assert.Equal((generation, generation), ((long?)found.Spec["credentialsGeneration"] ?? 0, older.Generation));
        Assert.Equal(generation, await new RotationMarks(copies, pod.Keys.Key).ReadLastAsync(None));
        Assert.True(generation > 1, "after a restore, a counter would repeat the generation of revoked kubeconfigs");
    }

    [Fact]
    public async Task Replicas_come_and_go_under_writes_and_fail_over_without_the_managing_cluster()
    {
        await using ManagingCluster host = await StartAsync();
        KubeClient user = await host.CreateAsync("a");
        string volume = (await host.GetAsync("a")).Volume;
        List<string> acknowledged = [];
        async Task WriteAsync()
        {
            string name = $"{Guid.NewGuid()}";
            if (await Record.ExceptionAsync(() => user.CreateAsync(Resources.Secrets, "default", Named(name), None)) is null)
            {
                acknowledged.Add(name);
            }
        }

        async Task ScaleAsync(int replicas, string fault)
        {
            await host.EditAsync("a", new { replicas });
            Task scaled = host.UntilAsync("a", c => c.Object.Status.Long("replicas") == replicas
                && c.Object.Status.Text("phase") == Phases.Ready
                && ClusterNamespace.MessageOf(c, "Degraded").Split(" the node")[0] == fault);
            await Wait.UntilAsync(async () =>
            {
                await WriteAsync();
                return scaled.IsCompleted;
            }, within: 2 * Wait.Deadline);
            await scaled;
            Assert.Equal(replicas, (await host.Client.ListAsync(Resources.PersistentVolumeClaims, Space, None)).Items.Count);
        }

        await ScaleAsync(3, "3 replicas share");
        await SucceedsAsync(() => EvictAsync(host, volume));
        KubeObject budget = await host.Client.GetAsync(Resources.PodDisruptionBudgets, Key(volume), None);
        Assert.InRange(budget.Status.Long("desiredHealthy"), 2, 3);
        await ScaleAsync(1, "");
        await ScaleAsync(3, "3 replicas share");

        await host.FailAsync();
        TenantClient router = new(TimeProvider.System);
        foreach (TenantSettings replica in host.Pods.Running.ToArray())
        {
            TenantOrder order = new([], HasData: true, []) { IsOfRouter = true };
            Outcome report =
                await router.AskAsync(new(System.Net.IPAddress.Loopback, replica.Ports.State), replica.Keys.Token, order, None);
            if (!TenantState.Read(report.Answer).IsStandby)
            {
                await host.Pods.StopAsync(replica);
                break;
            }
        }

        Assert.Equal(2, host.Pods.Running.Count());
        Assert.NotEmpty(acknowledged);
        await SucceedsAsync(async () =>
            Assert.Empty(acknowledged.Except((await user.ListAsync(Resources.Secrets, "default", None)).Items.Select(static s => s.Name))));
    }

    [Fact]
    public async Task A_removal_of_replicas_is_completed_after_the_store_has_demoted_the_first()
    {
        await using ManagingCluster host = await StartAsync();
        KubeClient user = await host.CreateAsync("a", "{replicas: 3}");
        await SucceedsAsync(() => user.CreateAsync(Resources.ConfigMaps, "default", Named("kept"), None));
        TenantSettings[] replicas = await Wait.ForAsync(
            () => Task.FromResult(host.Pods.Running.OrderBy(static r => r.Replica).ToArray()), static all => all.Length == 3);
        StoreMembers store = new(replicas[0].Layout, replicas[0].Ports.Store, TimeProvider.System);

        // A removal was interrupted after one member, and the second replica leads. The store keeps one voter of two members.
        await SucceedsAsync(async () =>
        {
            MemberAnswer?[] answers =
                await Task.WhenAll(replicas.Select(r => store.AskAsync(new(TenantSettings.UrlOf("127.0.0.1", r.Ports.Store), ""), None)));
            MemberAnswer leader = answers.OfType<MemberAnswer>().First(static a => a is { Leads: true, HasQuorum: true });
            StoreMember second = leader.Members.Single(static m => m.Name == TenantSettings.NameOf(1));
            if (second.IsLearner)
            {
                await store.PerformAsync(new PromoteMember(leader.Url, second.Id), None);
            }

            await store.MoveLeaderAsync(leader.Url, second.Id, None);
            foreach (StoreMember third in leader.Members.Where(static m => m.Name == TenantSettings.NameOf(2)))
            {
                await store.PerformAsync(new RemoveMember(second.ClientUrl, third.Id), None);
            }

            Assert.True(answers[0]?.IsLearner);
        });
        HostedCluster cluster = await host.UntilAsync("a", Phases.Ready, "is a learner");
        await host.EditAsync("a", new { replicas = 1 });
        await Wait.ForAsync(() => host.RunAsync("list"),
            static rows => rows.Contains("Degraded: the cluster is changing to 1 replica; ", StringComparison.Ordinal));
        await host.MergeAsync(Resources.Secrets, Key(cluster.Volume), new { stringData = new { shrinking = "true" } });

        await host.UntilAsync("a", static c => c.Object.Status.Long("replicas") == 1 && ClusterNamespace.MessageOf(c, "Degraded") == "");
        await ReadsKeptAsync(user);
    }

    [Fact]
    public async Task A_past_moment_is_forked_from_another_replica_after_the_first_has_lost_its_claim()
    {
        await using ManagingCluster host = await StartAsync();
        KubeClient user = await host.CreateAsync("a", "{replicas: 3, memory: 512Mi}");
        string volume = (await host.UntilAsync("a", static c => ClusterNamespace.MessageOf(c, "Degraded") is ['3', ..])).Volume;
        await user.CreateAsync(Resources.ConfigMaps, "default", Named("kept"), None);
        TenantSettings second = host.Pods.Running.Single(static r => r.Replica == 1);
        TenantClient manager = new(TimeProvider.System);
        await SucceedsAsync(() =>
            manager.CallAsync(new(System.Net.IPAddress.Loopback, second.Ports.State), second.Keys.Token, TenantState.BackupPath, [], None));
        DateTimeOffset moment = TimeProvider.System.GetUtcNow().AddSeconds(1);
        await Wait.UntilAsync(() => TimeProvider.System.GetUtcNow() > moment);

        await host.RunAsync("delete a");
        await host.Client.DeleteAsync(Resources.PersistentVolumeClaims, Key(volume), DeleteOptions.None, None);
        Assert.DoesNotContain("Secrets", await host.RunAsync($"fork a b --at {KubeTime.Format(moment)}"), StringComparison.Ordinal);
        await ReadsKeptAsync(host.Connect(await host.RunAsync("kubeconfig b")));

        // A copy that never served leaves nothing behind, and a restore names the volumes that it passes over.
        await FailsAsync("exceeded quota", () => host.RunAsync("fork b c --memory 4Gi"));
        Assert.Contains("with its backups and keys", await host.RunAsync("delete c"), StringComparison.Ordinal);
        await FailsAsync("--hold-pods", () => host.RunAsync("fork b real --memory 4Gi --nodes 1 --node-kind pods"));
        await FailsAsync("may not open", () => host.RunAsync("fork b held --memory 4Gi --with-volumes --hold-pods"));
        Assert.True((await host.GetAsync("held")).Object.Spec.Bool("holdPods"));
        await host.RunAsync("create a");
        await host.RunAsync("delete a");
        Assert.Contains("an older one: " + volume, await host.RunAsync("restore a"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_node_keeps_its_claim_through_a_restore_and_the_loss_of_that_claim_is_reported()
    {
        await using ManagingCluster host = await StartAsync();
        Dictionary<string, string> labels =
            new() { [NodePods.AllowLabel] = "allowed", ["pod-security.kubernetes.io/enforce"] = "privileged" };
        await host.MergeAsync(Resources.Namespaces, new("", Space), new { metadata = new { labels } });
        KubeClient user = await host.CreateAsync("a", "{nodeGroups: [{name: small, kind: Pods, min: 1, max: 1, memory: 512Mi}]}");
        ListOptions nodes = new() { LabelSelector = TenantObjects.NodeLabel, FieldSelector = "status.phase=Running" };
        KubeList pods = await Wait.ForAsync(() => host.Client.ListAsync(Resources.Pods, Space, nodes, None), static l => l.Items is [_]);
        KubeObject pod = pods.Items[0];
        await HostedTeamTests.ApplyAsync(user, $$"""
            apiVersion: v1
            kind: PersistentVolume
            metadata: {name: db}
            spec:
              capacity: {storage: 1Gi}
              accessModes: [ReadWriteOnce]
              local: {path: /db}
              nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions:
                [{key: kubernetes.io/hostname, operator: In, values: [{{pod.Labels[TenantObjects.NodeLabel]}}]}]}]} }
            ---
            {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: db},
              spec: {storageClassName: "", accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi} } } }
            """);
        DateTimeOffset nextSecond = TimeProvider.System.GetUtcNow().AddSeconds(1);
        await host.UntilAsync("a", static c => c.NodesWithVolumes is [_]);
        await FailsAsync("disruption budget", () => EvictAsync(host, pod.Name));
        string disk = (await host.Client.GetAsync(Resources.PersistentVolumeClaims, pod.Key, None)).Uid;

        await Wait.UntilAsync(() => TimeProvider.System.GetUtcNow() > nextSecond); // timestamps have whole seconds
        await host.RunAsync("delete a --abandon-volumes=false");
        await host.RunAsync("restore a");
        await Wait.ForAsync(() => host.Client.FindAsync(Resources.Pods, pod.Key, None),
            next => next?.Status.Text("phase") == "Running" && next.Uid != pod.Uid && NodeClaims.IsMountedBy(next));
        await host.UntilAsync("a", static c => c.NodesWithVolumes is [_] && ClusterNamespace.MessageOf(c, "Degraded") == "");

        await host.Client.DeleteAsync(Resources.PersistentVolumeClaims, pod.Key, new DeleteOptions { PreconditionUid = disk }, None);
        await host.UntilAsync("a", Phases.Ready, "with the files of default/db, is being deleted");
        await FailsAsync("are in no claim", () => host.RunAsync("fork a b --with-volumes"));
        await FailsAsync("no restore brings back", () => host.RunAsync("delete a --abandon-volumes=false"));
        await host.Client.DeleteAsync(Resources.Pods, pod.Key, DeleteOptions.None, None);
        await host.UntilAsync("a", Phases.Ready, "the claim default/db lost its files");
        await host.UntilAsync("a", static c => c.NodesWithVolumes is [_]);

        await host.EditAsync("a", new { deletionProtection = true });
        await FailsAsync("deletionProtection",
            () => host.Client.DeleteAsync(Resources.PersistentVolumeClaims, pod.Key, new DeleteOptions { DryRun = true }, None));
    }

    private static Task ReadsKeptAsync(KubeClient user) => SucceedsAsync(() => user.GetAsync(Resources.ConfigMaps, Kept, None));

    private static Task<KubeObject> EvictAsync(ManagingCluster host, string pod)
    {
        JsonObject eviction = Named(pod);
        eviction["apiVersion"] = "policy/v1";
        eviction["kind"] = "Eviction";
        return host.Client.CreateAsync(Resources.Pods, Key(pod), eviction, RequestOptions.For("eviction") with { DryRun = true }, None);
    }
}
