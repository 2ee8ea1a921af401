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
            _ = call == "read:health" ? throw new Etcd.Client.EtcdException(Etcd.Client.EtcdErrorKind.Timeout, "no check yet") : 0;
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
        await AddAsync(server, "lost");
        long last = await AddAsync(server, "lost-too");
        Assert.Equal(3, NamesOf(await server.Get(Maps)).Length);
        Task<TestAnswer> open = server.Get($"{Maps}?watch=1&resourceVersion={last}");
        server.Store.Restart(backup);
        Assert.Contains("\"code\":410", (await WhileTimePassesAsync(server, open)).Text, StringComparison.Ordinal);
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

    private static async Task<long> AddAsync(TestServer server, string name) =>
        long.Parse((string)(await server.Post(Maps, $$$"""{"metadata":{"name":"{{{name}}}"}}""")).Is(201)
            .Json["metadata"]!["resourceVersion"]!, null);

    private static async Task<TestAnswer> WhileTimePassesAsync(TestServer server, Task<TestAnswer> request)
    {
        await server.Until(() => server.Get("/livez"), _ => Task.FromResult(request.IsCompleted));
        return await request;
    }

    private static string[] NamesOf(TestAnswer list) =>
        [.. list.Is(200).Json["items"]!.AsArray().Select(static item => (string)item!["metadata"]!["name"]!)];
}
