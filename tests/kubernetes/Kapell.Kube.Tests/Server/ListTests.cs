using System.Text.Json.Nodes;
using Kapell.Etcd.Client;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Kube.Tests.Server;

public class ListTests
{
    [Theory]
    [InlineData(3)]
    [InlineData(400)]
    public async Task A_list_is_the_same_however_long_it_is_and_in_every_form(int count)
    {
        await using TestServer server = await TestServer.StartAsync();
        string[] names = [.. Enumerable.Range(0, count).Select(i => $"m{i:D4}")];
        foreach (string name in names)
        {
            (await server.Post("/api/v1/namespaces/default/configmaps",
                $$$"""{"metadata":{"name":"{{{name}}}"},"data":{"a":"{{{new string('x', 500)}}}"}}""")).Is(201);
        }

        const string List = "/api/v1/namespaces/default/configmaps";
        static IEnumerable<string> Names(JsonNode list, string field, string within) =>
            list[field]!.AsArray().Select(i => (within.Length == 0 ? i! : i![within]!)["metadata"]!["name"]!.GetValue<string>());
        TestAnswer plain = (await server.Get(List)).Is(200);
        Assert.Equal(names, Names(plain.Json, "items", ""));
        Assert.Equal(names, Names((await server.Get(List + "?pretty=true")).Is(200).Json, "items", ""));
        Assert.Equal(names, Names((await server.Get(List, ("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io"))).Is(200).Json, "rows",
            "object"));
        Assert.Equal(names, Names(
            (await server.Get(List, ("Accept", "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io"))).Is(200).Json, "items",
            ""));
        Assert.Equal(count > 100, plain.Headers.ContentLength is null);
        TestAnswer zipped = await server.Get(List, ("Accept-Encoding", "gzip"));
        Assert.Equal(count > 100 ? "gzip" : "", zipped.Headers.ContentEncoding.ToString());
    }

    [Fact]
    public async Task A_list_at_a_revision_shows_the_state_at_that_revision()
    {
        await using TestServer server = await TestServer.StartAsync();
        const string List = "/api/v1/namespaces/default/configmaps";
        foreach (string name in (string[])["a", "b", "c"])
        {
            (await server.Post(List, $$$"""{"metadata":{"name":"{{{name}}}"},"data":{"state":"old"}}""")).Is(201);
        }

        string then = (await server.Get(List)).Json["metadata"]!["resourceVersion"]!.GetValue<string>();
        (await server.Send("PUT", List + "/b", """{"metadata":{"name":"b"},"data":{"state":"new"}}""")).Is(200);
        (await server.Send("DELETE", List + "/c", "")).Is(200);
        Assert.Equal(["a old", "b new"], States((await server.Get(List)).Json));
        Assert.Equal(["a old", "b old", "c old"],
            States((await server.Get($"{List}?resourceVersion={then}&resourceVersionMatch=Exact")).Is(200).Json));

        static IEnumerable<string> States(JsonNode list) =>
            list["items"]!.AsArray().Select(i => $"{i!["metadata"]!["name"]} {i["data"]!["state"]}");
    }

    [Fact]
    public async Task Events_are_converted_to_the_requested_group()
    {
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post("/api/v1/namespaces/default/events", """
            {"metadata":{"name":"e"},"involvedObject":{"kind":"Pod","namespace":"default","name":"p"},"reason":"R","message":"m","type":"Normal"}
            """)).Is(201);
        for (int i = 0; i < 2; i++)
        {
            JsonNode old = (await server.Get("/api/v1/events")).Is(200).Json["items"]![0]!;
            JsonNode now = (await server.Get("/apis/events.k8s.io/v1/events")).Is(200).Json["items"]![0]!;
            Assert.Equal(("p", "m"), (old["involvedObject"]!["name"]!.GetValue<string>(), old["message"]!.GetValue<string>()));
            Assert.Equal(("p", "m"), (now["regarding"]!["name"]!.GetValue<string>(), now["note"]!.GetValue<string>()));
            Assert.Equal(old["metadata"]!["resourceVersion"]!.GetValue<string>(), now["metadata"]!["resourceVersion"]!.GetValue<string>());
        }
    }

    /// <summary>Writes to unrelated keys raise the store's revision without a watch event for this server.</summary>
    [Fact]
    public async Task A_list_after_an_unrelated_write_requests_a_progress_notification()
    {
        MemoryEtcd store = new() { TellsOnRequest = true };
        await using TestServer server = await TestServer.StartAsync(store: store);
        const string Maps = "/api/v1/namespaces/default/configmaps";
        await server.Until(() => server.Get(Maps), static a => Task.FromResult(a.Code == 200));
        await store.TxnAsync(new EtcdTxn([], [new EtcdPut("/elsewhere"u8.ToArray(), "a"u8.ToArray())], []),
            TestContext.Current.CancellationToken);
        DateTimeOffset began = server.Time.GetUtcNow();
        Task<TestAnswer> list = server.Get(Maps);

        // The clock stops at 100 ms. Without a progress notification, the server would wait 250 ms and then read from the store.
        await Wait.UntilAsync(() =>
        {
            if (server.Time.GetUtcNow() - began < TimeSpan.FromMilliseconds(100))
            {
                server.Time.Advance(TimeSpan.FromMilliseconds(1));
            }

            return list.IsCompleted;
        });
        (await list).Is(200);
    }
}
