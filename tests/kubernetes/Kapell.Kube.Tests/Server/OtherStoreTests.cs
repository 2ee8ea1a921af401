using System.Globalization;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Etcd.Client;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests <c>--etcd-servers-overrides</c>. The two stores' revisions are far apart, so that a mix-up shows.</summary>
public sealed class OtherStoreTests
{
    private const string Events = "/api/v1/namespaces/default/events";
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;
    private readonly MemoryEtcd _other = new();

    [Fact]
    public async Task An_overridden_resource_is_written_read_and_deleted_in_its_own_store()
    {
        await using TestServer server = await StartAsync();
        string version = await CreateAsync(server, "a");
        Assert.Equal((0, 1), (await CountAsync(server.Store, "/registry/events/"), await CountAsync(_other, "/registry/")));
        foreach (string query in (string[])["", "?resourceVersion=0", $"?resourceVersion={version}", $"?limit=1&resourceVersion={version}"])
        {
            JsonObject list = (await server.Until(() => server.Get(Events + query),
                static a => Task.FromResult(a.Text.Contains("\"a\"")))).Json;
            Assert.Equal((version, 1), (list["metadata"]!["resourceVersion"]!.ToString(), list["items"]!.AsArray().Count));
        }

        // The group events.k8s.io stores its events under the same keys.
        (await server.Get("/apis/events.k8s.io/v1/namespaces/default/events/a")).Is(200);
        (await server.Patch(Events + "/a", "application/merge-patch+json", """{"count":2}""")).Is(200);
        (await server.Send("DELETE", Events + "/a", "")).Is(200);
        Assert.Equal(0, await CountAsync(_other, "/registry/"));
        Assert.Contains("[+]etcd-override-0 ok", (await server.Get("/readyz?verbose")).Text, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_watch_resumes_from_a_revision_of_the_other_store()
    {
        await using TestServer server = await StartAsync();
        long next = long.Parse(await CreateAsync(server, "a"), CultureInfo.InvariantCulture) + 1; // a revision that no cache has reached
        await using TestSocket watch = await server.OpenSocket($"{Events}?watch=1&resourceVersion={next}");
        await CreateAsync(server, "b");
        await CreateAsync(server, "c");
        Assert.Equal("c", JsonNode.Parse((await watch.ReadAsync())!)!["object"]!["metadata"]!["name"]!.ToString());
    }

    [Fact]
    public async Task Objects_left_in_the_main_store_do_not_show()
    {
        await using TestServer before = await TestServer.StartAsync();
        await CreateAsync(before, "old");
        await using TestServer after = await StartAsync(before.Store);
        Assert.Empty((await after.Get(Events)).Is(200).Json["items"]!.AsArray());
    }

    private Task<TestServer> StartAsync(MemoryEtcd? store = null) => TestServer.StartAsync(
        static o => o with { EtcdOverrides = [new StoreOverride(new GroupResource("", "events"), ["other"])] }, store, _other);

    private static async Task<string> CreateAsync(TestServer server, string name) =>
        (await server.Post(Events, $$$"""{"metadata":{"name":"{{{name}}}"},"involvedObject":{"namespace":"default"}}"""))
            .Is(201).Json["metadata"]!["resourceVersion"]!.ToString();

    private static async Task<int> CountAsync(MemoryEtcd store, string prefix) =>
        (await store.RangeAsync(EtcdRange.Prefix(Encoding.UTF8.GetBytes(prefix)), None)).Entries.Count;
}
