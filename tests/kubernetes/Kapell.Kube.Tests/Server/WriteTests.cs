using System.Text;
using Kapell.Etcd.Client;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests write requests in the forms that real clients send.</summary>
public class WriteTests
{
    [Fact]
    public async Task A_client_cordons_a_node_with_a_json_patch()
    {
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post("/api/v1/nodes", """{"metadata":{"name":"n"}}""")).Is(201);
        TestAnswer answer = await server.Patch(
            "/api/v1/nodes/n", "application/json-patch+json", """[{"op":"replace","path":"/spec/unschedulable","value":true}]""");
        Assert.True(answer.Is(200).Json["spec"]!["unschedulable"]!.GetValue<bool>());
        (await server.Patch("/api/v1/nodes/n", "application/json-patch+json", """[{"op":"remove","path":"/spec/podCIDR"}]""")).Is(422);
    }

    [Fact]
    public async Task A_byte_order_mark_is_skipped_and_other_encodings_are_named()
    {
        await using TestServer server = await TestServer.StartAsync();
        const string Map = """{"metadata":{"name":"a"}}""";
        const string Path = "/api/v1/namespaces/default/configmaps";
        (await server.Send("POST", Path, [0xEF, 0xBB, 0xBF, .. Encoding.UTF8.GetBytes(Map)])).Is(201);
        foreach ((Encoding encoding,
            string name) in new[] { (Encoding.Unicode, "little-endian"), (Encoding.BigEndianUnicode, "big-endian") })
        {
            byte[] body = encoding.GetBytes(Map);
            Assert.Equal($"the body of the request is UTF-16 ({name}) text: send it as UTF-8",
                (await server.Send("POST", Path, body)).Is(400).Message);
            (await server.Send("POST", Path, [.. encoding.GetPreamble(), .. body])).Is(400);
        }
    }

    [Fact]
    public async Task A_thousand_warnings_are_cut_to_what_clients_read()
    {
        await using TestServer server = await TestServer.StartAsync();
        string fields = string.Join(',', Enumerable.Range(0, 1000).Select(i => $"\"{new string('u', 40)}{i}\":1"));
        TestAnswer answer = (await server.Post("/api/v1/namespaces/default/configmaps",
            $$$"""{"metadata":{"name":"a"},{{{fields}}}}""")).Is(201);
        Assert.InRange(answer.Warnings.Sum(w => w!.Length), 4096, 16384);
    }

    [Fact]
    public async Task An_apply_to_a_deleted_object_does_not_create_it_again()
    {
        await using TestServer server = await TestServer.StartAsync();
        const string Path = "/api/v1/namespaces/default/configmaps/a?fieldManager=t";
        TestAnswer refused = await server.Patch(
            Path, "application/apply-patch+yaml",
            """{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a","uid":"0b8f0b8e-6a4d-4c1e-9f0e-2f1f8f3a7d11"}}""");
        Assert.Contains("uid mismatch", refused.Is(409).Message, StringComparison.Ordinal);
        (await server.Get("/api/v1/namespaces/default/configmaps/a")).Is(404);
        (await server.Patch(Path, "application/apply-patch+yaml", """{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a"}}""")).Is(
            201);
    }

    [Fact]
    public async Task Resource_version_0_counts_as_none_when_an_object_is_created()
    {
        await using TestServer server = await TestServer.StartAsync();
        const string Path = "/api/v1/namespaces/default/configmaps";
        (await server.Post(Path, """{"metadata":{"name":"a","resourceVersion":"0"}}""")).Is(201);
        (await server.Post(Path, """{"metadata":{"name":"b","resourceVersion":"1"}}""")).Is(500);
    }

    [Fact]
    public async Task An_apply_that_loses_the_race_to_create_its_object_updates_it()
    {
        await using TestServer server = await TestServer.StartAsync();
        Task? rival = null;
        server.Store.Before = call =>
        {
            if (call == "write:/registry/configmaps/default/a")
            {
                server.Store.Before = null;
                rival = StoreMapAsync(server, """{"metadata":{"name":"a","namespace":"default"},"data":{"first":"1"}}""");
            }
        };

        TestAnswer applied = await server.Patch("/api/v1/namespaces/default/configmaps/a?fieldManager=m", "application/apply-patch+yaml",
            """{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a"},"data":{"second":"2"}}""");

        await rival!;
        Assert.Equal("""{"first":"1","second":"2"}""", applied.Is(200).Json["data"]!.ToJsonString());
    }

    [Fact]
    public async Task A_write_drops_the_line_breaks_that_another_program_has_stored()
    {
        await using TestServer server = await TestServer.StartAsync();
        await StoreMapAsync(server, "{\"metadata\":{\"name\":\"a\",\"finalizers\":[\"a/b\"]},\"data\":{\n\"a\":\"1\"}}");

        TestAnswer marked = await server.Send("DELETE", "/api/v1/namespaces/default/configmaps/a", "");

        Assert.Contains("""{"a":"1"}""", marked.Is(200).Text, StringComparison.Ordinal);
    }

    private static Task<EtcdTxnResult> StoreMapAsync(TestServer server, string json) => server.Store.TxnAsync(
        new EtcdTxn([], [new EtcdPut("/registry/configmaps/default/a"u8.ToArray(), Encoding.UTF8.GetBytes(json), 0)], []),
        TestContext.Current.CancellationToken);
}
