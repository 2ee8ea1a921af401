using System.Buffers;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Storage;
using Kapell.ApiServer.Verbs;
using Kapell.Kinds;
using Kapell.Machinery.Protobuf;
using Kapell.Machinery.Schemas;
using Microsoft.AspNetCore.Http;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>
/// Guards the bytes that the API server allocates for its commonest requests, with the test's own request and store. Each budget is about
/// a sixth above the need. The store answers at once, so a request stays on the test's thread.
/// </summary>
public sealed class AllocationBudgetTests
{
    private const string Pods = "/api/v1/namespaces/default/pods", Maps = "/api/v1/namespaces/default/configmaps";
    private const string Leases = "/apis/coordination.k8s.io/v1/namespaces/default/leases";
    private const string Json = "application/json", Strategic = "application/strategic-merge-patch+json";

    [Theory]
    [InlineData(Pods, "POST", "", Json, null, 50)]
    [InlineData(Pods, "GET", "/NAME", Json, "", 25)]
    [InlineData(Pods, "PATCH", "/NAME/status", Strategic, """{"status":{"phase":"Running"}}""", 42)]
    [InlineData(Pods, "PATCH", "/NAME", Strategic, """{"metadata":{"labels":{"app":"db"}}}""", 41)]
    [InlineData(Pods, "POST", "/NAME/binding", Json, """{"metadata":{"name":"NAME"},"target":{"name":"n"}}""", 26)]
    [InlineData(Pods, "DELETE", "/NAME", Json, "", 31)]
    [InlineData(Maps, "POST", "", Json, null, 18)]
    [InlineData(Maps, "PUT", "/NAME", Json, """{"metadata":{"name":"NAME"},"data":{"a":"c"}}""", 21)]
    [InlineData(Maps, "PATCH", "/NAME?fieldManager=m", "application/apply-patch+yaml",
        """{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"NAME"},"data":{"b":"c"}}""", 39)]
    [InlineData(Leases, "PATCH", "/NAME", Strategic, """{"spec":{"renewTime":"2026-01-01T00:00:10.000000Z"}}""", 22)]
    public async Task A_request_stays_within_its_budget(string objects, string method, string path, string type, string? body,
        int kilobytes)
    {
        await using TestServer server = await TestServer.StartAsync();
        long least = long.MaxValue;
        for (int i = 0; i < 20 || least == long.MaxValue; i++)
        {
            (await server.Post(objects, New(objects, $"p{i}"))).Is(201);
            string text = body?.Replace("NAME", $"p{i}") ?? New(objects, $"new{i}");
            long before = GC.GetAllocatedBytesForCurrentThread();
            Task<TestAnswer> sent = server.Send(method, objects + path.Replace("NAME", $"p{i}"), text, ("Content-Type", type));
            least = sent.IsCompleted ? Math.Min(least, GC.GetAllocatedBytesForCurrentThread() - before) : least;
            (await sent).Is(method == "POST" ? 201 : 200);
            Assert.True(i < 1000, "no request was served on the test's thread");
        }

        TestContext.Current.TestOutputHelper?.WriteLine($"{least} bytes");
        Assert.InRange(least / 1000, 1, kilobytes);
    }

    [Fact]
    public void A_packed_object_is_listed_and_sent_to_a_watcher_without_an_allocation()
    {
        StoredObject[] pods = [.. Enumerable.Range(0, 100).Select(static i => StoredObject.Read($"a/p{i}", Encoding.UTF8.GetBytes(
            $$"""{"kind":"Pod","apiVersion":"v1","metadata":{"name":"p{{i}}"},"spec":"{{new string('x', 4000)}}"}"""), i).Pack())];
        ItemWriter writer = new(BuiltinResources.All.First(static r => r.Plural == "pods"), OutputFormat.ForErrors(
            new DefaultHttpContext().Request), "", static () => default);
        ArrayBufferWriter<byte> sent = new(1 << 20);
        writer.ListItem(sent, pods[1]);
        writer.One(sent, pods[1], withColumns: false);
        long before = GC.GetAllocatedBytesForCurrentThread();
        foreach (StoredObject pod in pods)
        {
            writer.ListItem(sent, pod);
            writer.One(sent, pod, withColumns: false);
        }

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, pods.Length - 1);
        Assert.InRange(sent.WrittenCount, 800_000, 1 << 20);
        Assert.InRange(pods[^1].Packed.OwnBytes, 1, 1000);
    }

    [Theory]
    [InlineData("pods", 550)]
    [InlineData("nodes", 850)]
    [InlineData("events", 350)]
    [InlineData("endpointslices", 350)]
    [InlineData("configmaps", 250)]
    [InlineData("secrets", 250)]
    [InlineData("leases", 250)]
    public void A_row_allocates_only_its_cells(string plural, int bytes)
    {
        byte[] json = Encoding.UTF8.GetBytes(Pod("p").Replace("nginx", new string('x', 100_000))); // other kinds skip a pod's fields
        ResourceDefinition kind = BuiltinResources.All.First(r => r.Plural == plural);
        Assert.InRange(BytesOf(() => TableColumns.Cells(kind, json, default, out _)), 1, bytes);
    }

    [Fact]
    public void A_pod_in_protobuf_is_decoded_within_its_budget()
    {
        byte[] json = Encoding.UTF8.GetBytes("""{"apiVersion":"v1","kind":"Pod",""" + Pod("p")[1..]);
        ReadOnlyMemory<byte> message = Responses.NewEncoder().Enveloped(json);
        TypeSchema schema = BuiltinSchemas.Set.Get("io.k8s.api.core.v1.Pod");
        Assert.InRange(BytesOf(() => ProtobufDecoder.ToJson(message, (_, _) => schema)), 1, 4500);
    }

    /// <summary>The least that a call allocates, so without the caches that the first one fills.</summary>
    private static long BytesOf(Action call) => Enumerable.Range(0, 5).Min(_ =>
    {
        long before = GC.GetAllocatedBytesForCurrentThread();
        call();
        return GC.GetAllocatedBytesForCurrentThread() - before;
    });

    private static string New(string objects, string name) => objects switch
    {
        Pods => Pod(name),
        Maps => $$$"""{"metadata":{"name":"{{{name}}}"},"data":{"a":"b"}}""",
        _ => $$$"""{"metadata":{"name":"{{{name}}}"},"spec":{"holderIdentity":"a","renewTime":"2026-01-01T00:00:00.000000Z"}}""",
    };

    private static string Pod(string name) => $$$"""
        {"metadata":{"name":"{{{name}}}","labels":{"app":"web"}},"spec":{"containers":[{"name":"web","image":"nginx",
         "env":[{"name":"A","value":"b"}],"ports":[{"containerPort":80}],"resources":{"requests":{"cpu":"100m"} } }]}}
        """;

    [Fact]
    public void A_long_string_is_not_decoded_for_each_item_that_is_compared_with_it()
    {
        string text = new('x', 100_000), ports = string.Concat(Enumerable.Repeat(""",{"containerPort":1,"hostPort":1}""", 1000));
        JsonObject pod = JsonNode.Parse($$"""
            {"spec":{"restartPolicy":"{{text}}","containers":[{"ports":[{"containerPort":1,"hostPort":1,"hostIP":"{{text}}"}{{ports}}],
            "resizePolicy":[{{string.Join(',', Enumerable.Repeat("{}", 1000))}}]}]} }
            """)!.AsObject();
        ResourceDefinition kind = BuiltinResources.All.First(static r => r.Plural == "pods");

        Assert.InRange(BytesOf(() => kind.Validate!(pod)) + BytesOf(() => kind.Warnings!(pod)), 1, 50_000_000);
    }
}
