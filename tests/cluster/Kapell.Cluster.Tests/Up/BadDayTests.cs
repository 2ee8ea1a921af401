using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Cli.Up;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Manifests;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Servers;
using Kapell.Component;
using Kapell.Etcd.Client;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Storage;
using Kapell.Storage.Backups;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Tests copies, wrong clocks and peers that hang, on a real store and API server.</summary>
public sealed class BadDayTests
{
    private static CancellationToken None => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_copy_has_the_objects_of_its_original_but_not_its_keys_nodes_or_address()
    {
        await using LoopbackServer original = new();
        await using LoopbackServer copy = new();
        await original.StartAsync();
        await original.Client.CreateAsync(Resources.Secrets, "default", Named("password"), None);
        await original.Client.CreateAsync(Resources.Secrets, "kube-system", Named("bootstrap-token-abcdef"), None);
        await original.Client.CreateAsync(Resources.Nodes, "", Named("worker"), None);
        new KeptFlags(original.Layout).Write(new Dictionary<string, string>
        {
            ["virtual-ip"] = "192.0.2.100",
            ["etcd-arg"] = "backup-dir=/mnt/backups\nsnapshot-count=500",
        });
        await StartCopyAsync(original, copy);

        Assert.Equal("password", Assert.Single((await copy.Client.ListAsync(Resources.Secrets, "", None)).Items).Name);
        Assert.Empty((await copy.Client.ListAsync(Resources.Nodes, "", None)).Items);
        Assert.Equal(new Dictionary<string, string> { ["etcd-arg"] = "snapshot-count=500" }, ClusterState.Read(copy.Layout).Flags);
        Assert.Throws<UpException>(() => new CopyIdentity(copy.Layout).RefuseOriginalAddress("192.0.2.100"));
        Assert.NotEqual(BackupPhrase.Ensure(original.Layout), BackupPhrase.Ensure(copy.Layout));
        Assert.Empty(BackupPhrase.Former(copy.Layout));
        using ClusterClient stranger = new(original.Layout, "ca", "super-admin", copy.Options.SecurePort);
        Assert.False((await stranger.TryGetAsync("/version", None)).Good);

        Lifecycle.KnownServer[] both = [new(original.Members.LocalUrl, "original"), new(copy.Members.LocalUrl, "copy")];
        PeerKeys keys = new(original.Layout, TimeProvider.System);
        Assert.Equal(["copy"], await Wait.ForAsync(() => keys.FindRekeyedAsync(both, None), static found => found.Count > 0));
    }

    [Fact]
    public async Task The_hosted_clusters_of_a_copy_reach_no_bucket_and_no_provider_of_the_original()
    {
        const string Spec = """{"backup":{"bucket":"https://localhost/b","secret":"s3"},"nodeProvider":{"address":"localhost:1"}}""";
        const string Objects = $$"""
            ---
            {apiVersion: v1, kind: Namespace, metadata: {name: team, annotations: {kapell.io/egress: "localhost:1", owner: a} } }
            ---
            {apiVersion: kapell.io/v1alpha1, kind: Cluster, metadata: {name: living}, spec: {{Spec}} }
            ---
            {apiVersion: v1, kind: Secret, metadata: {name: damaged, labels: {kapell.io/cluster: a} }, stringData: {spec: "{"} }
            ---
            {apiVersion: v1, kind: Secret, metadata: {name: deleted, labels: {kapell.io/cluster: b} }, stringData: {spec: '{{Spec}}'} }
            """;
        await using LoopbackServer original = new();
        await using LoopbackServer copy = new();
        await original.StartAsync();
        await new Applier(original.Client, "test", TimeProvider.System)
            .ApplyAsync(ManifestFiles.Parse(Encoding.UTF8.GetBytes(HostingManifest.Definitions + Objects), "test"), "team", None);
        await StartCopyAsync(original, copy);

        Assert.Equal(["owner"], (await copy.Client.GetAsync(Resources.Namespaces, new("", "team"), None)).Annotations.Keys);
        KubeObject? living = await Wait.ForAsync(
            () => copy.Client.FindAsync(HostedCluster.Resource, new("team", "living"), None), static found => found is not null);
        Assert.DoesNotContain("localhost", $"{living!.Spec}", StringComparison.Ordinal);
        await new CopyIdentity(copy.Layout).DetachSecretsAsync(() => new KubeClient(copy.Client.Config, TimeProvider.System), None);
        KubeObject deleted = await copy.Client.GetAsync(Resources.Secrets, new("team", "deleted"), None);
        Assert.Equal("""{"backup":{}}""", TenantKeys.EntryOf(deleted, TenantKeys.SpecName));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(-1)]
    public async Task A_clock_that_was_wrong_neither_shortens_nor_lengthens_a_restore(int hours)
    {
        await using LoopbackServer server = new();
        await server.StartAsync();
        WrongClock clock = new(TimeProvider.System);
        BackupKeeper keeper = server.Keeper(clock);
        async Task<DateTimeOffset> WriteAsync(string name, int offset)
        {
            clock.Offset = TimeSpan.FromHours(offset);
            await server.CreateMapAsync(name);
            await keeper.CatchUpAsync(None);
            return clock.GetUtcNow();
        }

        DateTimeOffset before = await WriteAsync("a", 0);
        await WriteAsync("b", hours);
        DateTimeOffset after = await WriteAsync("c", 0);
        await WriteAsync("d", hours);

        foreach ((DateTimeOffset at, string names) in new[] { (before, "a"), (after, "abc"), (Timeline.End, "abcd") })
        {
            Assert.Equal(names, string.Concat((await server.RestoreMapsAsync(at)).Select(static map => map.Name)));
        }
    }

    [Fact]
    public async Task Heartbeats_show_the_clocks_that_are_ahead()
    {
        await using LoopbackServer server = new();
        await server.StartAsync();
        Microsoft.Extensions.Time.Testing.FakeTimeProvider time = new(new DateTimeOffset(2030, 1, 1, 0, 0, 0, TimeSpan.Zero));
        foreach ((string node, int hour) in new[] { ("right", 0), ("fast", 1) })
        {
            JsonObject lease = Named(node);
            lease["spec"] = new JsonObject { ["renewTime"] = $"2030-01-01T0{hour}:00:00.000000Z" };
            await server.Client.CreateAsync(Resources.Leases, "kube-node-lease", lease, None);
        }

        HashSet<string> ready = ["right", "fast"];
        Assert.Equal(new("fast", TimeSpan.FromHours(1)),
            Assert.Single(await new NodeClocks(server.Client, time).ReadSkewAsync(ready, None)));
    }

    [Fact]
    public async Task Calls_and_watches_leave_a_member_that_accepts_connections_but_never_answers()
    {
        await using LoopbackServer server = new();
        await server.StartAsync();
        using TcpListener paused = new(IPAddress.Loopback, 0);
        paused.Start();
        EtcdClientOptions options = server.Members.Options([$"https://{paused.LocalEndpoint}", server.Members.LocalUrl]) with
        {
            CallTimeout = Wait.Deadline,
            DialTimeout = 2 * Wait.Deadline,
        };
        await using EtcdClient store = new(options, TimeProvider.System);
        await using IEtcdWatch watch = store.Watch("/registry/namespaces/"u8.ToArray(), 1, progressNotify: false);
        Task<EtcdWatchBatch> first = watch.ReadAllAsync(None).FirstAsync(None).AsTask();

        Assert.Single((await store.RangeAsync(new EtcdRange("/registry/namespaces/default"u8.ToArray()), None)).Entries);
        Assert.NotEmpty((await first.WaitAsync(Wait.Deadline, None)).Events);
    }

    [Fact]
    public async Task A_program_that_hangs_is_killed_and_reported_until_it_answers()
    {
        static async Task RunAsync(string seconds, TimeSpan limit)
        {
            using Process process = ChildProcess.Start("sleep", ["--", seconds]);
            try
            {
                await ChildProcess.FinishAsync(process, "", limit, None);
            }
            finally
            {
                await Wait.UntilAsync(() => process.HasExited);
            }
        }

        TimeoutException hung = await Assert.ThrowsAsync<TimeoutException>(() => RunAsync("1000", TimeSpan.FromMilliseconds(10)));
        Assert.Contains(hung.Message, HungCalls.Read(TimeProvider.System));
        await RunAsync("0", Wait.Deadline);
        Assert.DoesNotContain(hung.Message, HungCalls.Read(TimeProvider.System));
    }

    [Fact]
    public async Task A_lone_server_whose_store_is_missing_or_empty_starts_only_once_it_is_back()
    {
        await using LoopbackServer server = new();
        await server.StartAsync();
        await server.CreateMapAsync("kept");
        await server.StopAsync();
        string store = server.Layout.Etcd, disk = server.Layout.DataDir + "-disk";
        Directory.Move(store, disk);
        Assert.Matches("is missing(?s:.*)restore --at now", (await Assert.ThrowsAsync<UpException>(() => server.StartAsync())).Message);
        Assert.False(Directory.Exists(store));

        Directory.CreateDirectory(Path.Combine(store, "member", "wal"));
        Assert.Matches("is empty now", (await Assert.ThrowsAsync<UpException>(() => server.StartAsync())).Message);
        Directory.Delete(store, recursive: true);

        Directory.Move(disk, store);
        await server.StartAsync();
        Assert.Equal("kept", Assert.Single((await server.Client.ListAsync(Resources.ConfigMaps, "default", None)).Items).Name);
    }

    private static async Task StartCopyAsync(LoopbackServer original, LoopbackServer copy)
    {
        await original.Keeper(TimeProvider.System).CatchUpAsync(None);
        string phrase = BackupPhrase.Ensure(original.Layout);
        string[] args = [original.Layout.Backups, "--at=now", "--copy", "--node-name=one", "--node-ip=127.0.0.1",
            "--data-dir", copy.Layout.DataDir];
        static BackupCopier Hosted(bool isDry) => Cli.Hosted.HostedRestore.Copier(isDry, BackupSource.OpenBucket, TimeProvider.System);
        Assert.Equal(0, await RestoreCommand.RunAsync(args, Hosted, TimeProvider.System, TextWriter.Null, new StringReader(phrase)));
        await copy.StartAsync();
    }

    private static JsonObject Named(string name) => new() { ["metadata"] = new JsonObject { ["name"] = name } };
}
