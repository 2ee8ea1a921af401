using System.Text;
using Kapell.ApiServer.Storage;
using Kapell.Etcd.Client;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests that batched reads and the use of cached objects change no answer.</summary>
public sealed class ShortcutTests
{
    private const string Maps = "/api/v1/namespaces/default/configmaps", Merge = "application/merge-patch+json";

    [Fact]
    public async Task Reads_that_arrive_during_a_call_share_later_calls_and_get_their_own_keys()
    {
        await using MemoryEtcd store = new();
        byte[][] keys = [.. Enumerable.Range(0, 40).Select(static i => Encoding.UTF8.GetBytes($"k{i}"))];
        await store.TxnAsync(new EtcdTxn([], [.. keys.Select(static k => new EtcdPut(k, k))], []), CancellationToken.None);
        ReadBatcher batcher = new(store, new FakeTimeProvider());
        Task<EtcdRangeResult>[] later = [];
        store.Before = _ =>
        {
            store.Before = null;
            later = [.. keys.Select(k => batcher.ReadAsync(new EtcdRange(k), CancellationToken.None))];
            throw new EtcdException(EtcdErrorKind.Unavailable, "only the first call fails");
        };
        long before = store.Requests;
        await Assert.ThrowsAsync<EtcdException>(() => batcher.ReadAsync(new EtcdRange(keys[0]), CancellationToken.None));
        Assert.Equal(keys, (await Task.WhenAll(later)).Select(static r => r.Entries.Single().Value.ToArray()));
        Assert.InRange(store.Requests - before, 2, 3);
    }

    [Fact]
    public async Task A_delete_acts_on_the_stored_object_while_the_cache_is_stale()
    {
        await using TestServer server = await TestServer.StartAsync();
        string old = UidOf((await server.Post(Maps, """{"metadata":{"name":"again"}}""")).Is(201));
        (await server.Post(Maps, """{"metadata":{"name":"held"}}""")).Is(201);
        await server.Until(() => server.Get(Maps + "?resourceVersion=0"), static a => Task.FromResult(a.Text.Contains("held")));
        server.Store.WatchLag = Timeout.InfiniteTimeSpan;

        (await server.Patch(Maps + "/held", Merge, """{"metadata":{"finalizers":["a.example/b"]}}""")).Is(200);
        (await server.Send("DELETE", Maps + "/held", "")).Is(200);
        Assert.Contains("deletionTimestamp", (await server.Get(Maps + "/held")).Is(200).Text, StringComparison.Ordinal);

        (await server.Send("DELETE", Maps + "/again", "")).Is(200);
        (await server.Send("DELETE", Maps + "/again", "")).Is(404);
        string now = UidOf((await server.Post(Maps, """{"metadata":{"name":"again"}}""")).Is(201));
        (await server.Send("DELETE", Maps + "/again", $$$"""{"preconditions":{"uid":"{{{old}}}"}}""")).Is(409);
        (await server.Send("DELETE", Maps + "/again", $$$"""{"preconditions":{"uid":"{{{now}}}"}}""")).Is(200);
    }

    [Fact]
    public async Task A_patch_cannot_hide_a_change_of_the_spec_from_the_decoder()
    {
        await using TestServer server = await TestServer.StartAsync();
        await server.AddPodOnNode("p");
        TestAnswer answer = await server.Patch("/api/v1/namespaces/default/pods/p", Merge, """{"\u0073pec":{"hostNetwork":"yes"}}""");
        Assert.Contains("cannot unmarshal string", answer.Is(422).Message, StringComparison.Ordinal);
    }

    private static string UidOf(TestAnswer answer) => (string)answer.Json["metadata"]!["uid"]!;
}
