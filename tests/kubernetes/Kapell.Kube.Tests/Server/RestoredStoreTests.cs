using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Storage;
using Kapell.Etcd.Client;
using Kapell.Testing;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests an API server that keeps running while its store restarts, or goes back to a backup.</summary>
public sealed class RestoredStoreTests
{
    private const string Maps = "/api/v1/namespaces/default/configmaps";
    private static readonly (string, string) AsAlice = ("Authorization", "Bearer alice");

    [Theory]
    [InlineData(0)]
    [InlineData(2)] // back at the cache's revision
    [InlineData(20)]
    public async Task Lists_and_rights_follow_a_restore_however_far_the_store_has_moved_on(int newWrites)
    {
        await using TestServer server = await TestServer.StartAsync();
        long backup = await AddAsync(server, "kept");
        (await server.Post("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", """
            {"metadata":{"name":"a"},"subjects":[{"kind":"User","name":"alice"}],"roleRef":{"kind":"ClusterRole","name":"cluster-admin"}}
            """)).Is(201);
        await AddAsync(server, "lost");
        await server.Until(() => server.Get(Maps, AsAlice), static a => Task.FromResult(a.Code == 200));

        server.Store.Restart(backup);
        for (int i = 0; i < newWrites; i++)
        {
            await AddAsync(server, $"new{i}");
        }

        await server.Until(() => server.Get(Maps + "/kept", AsAlice), static a => Task.FromResult(a.Code == 403));
        string[] expected = [.. Enumerable.Range(0, newWrites).Select(static i => $"new{i}").Append("kept").Order(StringComparer.Ordinal)];
        Assert.Equal(expected, NamesOf(await WhileTimePassesAsync(server, server.Get(Maps))));
        Assert.Equal(expected, NamesOf(await WhileTimePassesAsync(server, server.Get(Maps + "?resourceVersion=0"))));
        Assert.Contains(server.Log.Lines, static line => line.Contains("restore from a backup", StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_consistent_list_is_right_before_the_cache_has_noticed_the_restore()
    {
        await using TestServer server = await TestServer.StartAsync();
        long backup = await AddAsync(server, "kept");
        await AddAsync(server, "lost");
        Assert.Equal(["kept", "lost"], NamesOf(await server.Get(Maps)));
        server.Store.Before = static call =>
            _ = call == "read:/registry/" ? throw new EtcdException(EtcdErrorKind.Timeout, "no check yet") : 0;
        server.Store.Restart(backup);
        await server.Until(() => server.Get("/livez"),
            _ => Task.FromResult(server.Log.Lines.Any(static l => l.Contains("watch on the store ended", StringComparison.Ordinal))));
        Assert.Equal(["kept"], NamesOf(await WhileTimePassesAsync(server, server.Get(Maps))));
    }

    [Fact]
    public async Task Watches_from_before_a_restore_get_410()
    {
        await using TestServer server = await TestServer.StartAsync();
        long backup = await AddAsync(server, "kept");

        // A new server may still aggregate its roles. If those few writes reached the lost revision, it would be a present one again.
        const int LostWrites = 100;
        long last = backup;
        for (int i = 0; i < LostWrites; i++)
        {
            last = await AddAsync(server, $"lost-{i}");
        }

        Assert.Equal(1 + LostWrites, NamesOf(await server.Get(Maps)).Length);
        await using TestSocket open = await server.OpenSocket($"{Maps}?watch=1&resourceVersion={last}");
        server.Store.Restart(backup);
        Assert.Contains("\"code\":410", await WhileTimePassesAsync(server, open.ReadAsync()), StringComparison.Ordinal);
        TestAnswer resumed = await server.Until(() => WhileTimePassesAsync(server, server.Get($"{Maps}?watch=1&resourceVersion={last}")),
            static a => Task.FromResult(a.Code != 429));
        Assert.Contains("before the store was restored", resumed.Text, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_plain_restart_ends_no_watch()
    {
        await using TestServer server = await TestServer.StartAsync();
        await AddAsync(server, "gone");
        (await server.Send("DELETE", Maps + "/gone", "")).Is(200);
        long from = await AddAsync(server, "before");
        Assert.Equal(["before"], NamesOf(await server.Get(Maps)));
        Task<TestAnswer> watch = server.Get($"{Maps}?watch=1&resourceVersion={from}&timeoutSeconds=3600");
        server.Store.Restart();
        await AddAsync(server, "after");
        await server.Until(() => server.Get("/livez"),
            _ => Task.FromResult(server.Log.Lines.Any(static l => l.Contains("watch on the store is back", StringComparison.Ordinal))));
        Assert.Equal(["after", "before"], NamesOf(await server.Get(Maps)));
        server.Time.Advance(TimeSpan.FromHours(1));
        string events = (await watch).Text;
        Assert.Contains("\"after\"", events, StringComparison.Ordinal);
        Assert.DoesNotContain("ERROR", events, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_check_of_the_store_reads_only_keys_below_the_prefix()
    {
        MemoryEtcd store = new()
        {
            Before = static call => _ = call[0] == 'w' || call.StartsWith("read:/registry/", StringComparison.Ordinal) ? 0
                : throw new EtcdException(EtcdErrorKind.Other, "etcdserver: permission denied"),
        };
        await using TestServer server = await TestServer.StartAsync(store: store);
        await AddAsync(server, "a");
        await server.Until(() => WhileTimePassesAsync(server, server.Get(Maps + "?resourceVersion=0")),
            static a => Task.FromResult(NamesOf(a) is ["a"]));
        Assert.DoesNotContain(server.Log.Lines, static line => line.Contains("permission denied", StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_server_whose_watch_keeps_failing_is_not_ready()
    {
        await using TestServer server = await TestServer.StartAsync();
        server.Store.Before = static call => _ = call == "read:/registry/" ? throw new EtcdException(EtcdErrorKind.Other, "refused") : 0;
        server.Store.Restart();
        TestAnswer answer = await server.Until(() => server.Get("/readyz"), static a => Task.FromResult(a.Code != 200));
        Assert.Contains("[-]informer-sync", answer.Text, StringComparison.Ordinal);
        server.Store.Before = null;
        await server.Until(() => server.Get("/readyz"), static a => Task.FromResult(a.Code == 200));
    }

    [Fact]
    public async Task A_real_watch_does_not_resume_on_another_store_with_a_higher_revision()
    {
        using CancellationTokenSource ending = CancellationTokenSource.CreateLinkedTokenSource(TestContext.Current.CancellationToken);
        ending.CancelAfter(TimeSpan.FromMinutes(2));
        await using TestStore first = await TestStore.StartAsync(ending.Token), second = await TestStore.StartAsync(ending.Token);
        foreach ((TestStore store, string name) in new[] { (first, "lost"), (second, "a"), (second, "b") })
        {
            await store.Client.PutAsync("/registry/configmaps/x/" + name, """{"metadata":{}}""", cancellation: ending.Token);
        }

        TimeProvider time = TimeProvider.System;
        using ServerMeter meter = new();
        await using EtcdClient etcd = new(new EtcdClientOptions { Endpoints = [first.Endpoint, second.Endpoint] }, time);
        ResourceSet kinds = new(BuiltinResources.All);
        StoreMirror mirror = new(new EtcdStorage(etcd, "/registry", new LeaseManager(etcd, time, 60), null, new StorageMetrics(meter, time),
            time), kinds, time, NullLogger.Instance);
        Task running = mirror.RunAsync(ending.Token);
        await mirror.CatchUpAsync(Timeout.InfiniteTimeSpan, ending.Token);
        await first.StopAsync();
        await mirror.WaitForAsync(3, Timeout.InfiniteTimeSpan, ending.Token);
        Assert.Equal(["a", "b"], mirror.For(kinds.Find("", "configmaps")!).Snapshot(0).Items.Range("").Select(static o => o.Name));
        await ending.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => running);
    }

    private static async Task<long> AddAsync(TestServer server, string name) =>
        long.Parse((string)(await server.Post(Maps, $$$"""{"metadata":{"name":"{{{name}}}"}}""")).Is(201)
            .Json["metadata"]!["resourceVersion"]!, null);

    private static async Task<T> WhileTimePassesAsync<T>(TestServer server, Task<T> request)
    {
        await server.Until(() => server.Get("/livez"), _ => Task.FromResult(request.IsCompleted));
        return await request;
    }

    private static string[] NamesOf(TestAnswer list) =>
        [.. list.Is(200).Json["items"]!.AsArray().Select(static item => (string)item!["metadata"]!["name"]!)];
}
