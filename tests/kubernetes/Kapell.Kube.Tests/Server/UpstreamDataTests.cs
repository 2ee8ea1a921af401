using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Etcd.Client;
using Kapell.Machinery;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Protobuf;
using Xunit;
using static Kapell.Kube.Tests.Machinery.WireBytes;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests a store whose data upstream's API server has written.</summary>
public sealed class UpstreamDataTests
{
    private static readonly byte[] Map = [.. Bytes(1, [.. Text(1, "m"), .. Text(3, "default"), .. Text(5, "u")]),
        .. Bytes(2, [.. Text(1, "a"), .. Text(2, "1")])];
    private static readonly byte[] Class = [.. Bytes(1, [.. Text(1, "gpu"), .. Text(5, "u")]), .. Bytes(2, [])];

    private const string Things = """
        {"kind":"CustomResourceDefinition","apiVersion":"apiextensions.k8s.io/v1beta1","metadata":{"name":"things.example.com","uid":"u"},"spec":{
         "group":"example.com","version":"v1","scope":"Cluster","preserveUnknownFields":false,"names":{"plural":"things","singular":"thing","kind":"Thing","listKind":"ThingList"},
         "validation":{"openAPIV3Schema":{"type":"object","properties":{"size":{"type":"integer"}}}},"subresources":{"status":{}},
         "additionalPrinterColumns":[{"name":"Size","type":"integer","JSONPath":".size"}],"versions":[{"name":"v1","served":true,"storage":true}],
         "conversion":{"strategy":"None","conversionReviewVersions":["v1"]}},"status":{"conditions":[],"acceptedNames":{"plural":"","kind":""},"storedVersions":["v1"]}}
        """;

    [Fact]
    public async Task Upstreams_objects_are_read_in_protobuf_and_in_older_versions()
    {
        MemoryEtcd store = new();
        await PutAsync(store, "configmaps/default/m", Enveloped("v1", "ConfigMap", Map));
        await PutAsync(store, "configmaps/default/broken", [.. "k8s\0"u8, 0xff]);
        await PutAsync(store, "deviceclasses/gpu", Enveloped("resource.k8s.io/v1beta2", "DeviceClass", Class));
        await PutAsync(store, "clustertrustbundles/gpu", Enveloped("certificates.k8s.io/v1beta1", "ClusterTrustBundle", Class));
        await PutAsync(store, "apiextensions.k8s.io/customresourcedefinitions/things.example.com", Encoding.UTF8.GetBytes(Things));
        await using TestServer server = await TestServer.StartAsync(store: store);
        Assert.Equal("1", (string?)(await server.Get("/api/v1/namespaces/default/configmaps/m")).Is(200).Json["data"]!["a"]);
        Assert.Single((await server.Get("/api/v1/namespaces/default/configmaps")).Is(200).Json["items"]!.AsArray(),
            static m => (string?)m!["metadata"]!["name"] == "m");
        Assert.Contains("default/broken\\\" cannot be read", (await server.Get("/api/v1/configmaps")).Headers.Warning.ToString(),
            StringComparison.Ordinal);
        Assert.Equal(0, (await server.Get("/api/v1/namespaces/kube-system/configmaps")).Headers.Warning.Count);
        Assert.Single((await server.Get("/apis/certificates.k8s.io/v1/clustertrustbundles")).Is(200).Json["items"]!.AsArray());
        Assert.Equal("resource.k8s.io/v1",
            (string?)(await server.Get("/apis/resource.k8s.io/v1/deviceclasses/gpu")).Is(200).Json["apiVersion"]);

        TestAnswer definition = (await server.Get("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/things.example.com")).Is(200);
        Assert.Equal(".size", (string?)definition.Json["spec"]!["versions"]![0]!["additionalPrinterColumns"]![0]!["jsonPath"]);
        const string Path = "/apis/example.com/v1/things";
        await server.Until(() => server.Get(Path), static a => Task.FromResult(a.Code == 200));
        (await server.Post(Path, """{"apiVersion":"example.com/v1","kind":"Thing","metadata":{"name":"t"},"size":"large"}""")).Is(422);

        // A write keeps the existing data and stores the object as JSON.
        (await server.Patch("/api/v1/namespaces/default/configmaps/m", "application/merge-patch+json", """{"data":{"b":"2"}}""")).Is(200);
        EtcdRangeResult now = await store.RangeAsync(new EtcdRange("/registry/configmaps/default/m"u8.ToArray()),
            TestContext.Current.CancellationToken);
        Assert.Contains("\"data\":{\"a\":\"1\",\"b\":\"2\"}", Encoding.UTF8.GetString(now.Entries[0].Value.Span), StringComparison.Ordinal);
    }

    [Fact]
    public void Upstreams_fixtures_read_the_same_in_protobuf_and_in_JSON()
    {
        string folder = Environment.GetEnvironmentVariable("KUBERNETES_API_TESTDATA") ?? "";
        Assert.SkipWhen(folder.Length == 0, "KUBERNETES_API_TESTDATA names no folder such as testdata/HEAD of github.com/kubernetes/api");
        List<string> wrong = [];
        int known = 0;
        foreach (string file in Directory.EnumerateFiles(folder, "*.pb").Order(StringComparer.Ordinal))
        {
            JsonObject json = JsonBytes.ParseObject(File.ReadAllBytes(Path.ChangeExtension(file, "json")));
            if (RequestBodies.SchemaOf(json.Text("apiVersion"), json.Text("kind")) is not { } schema)
            {
                continue;
            }

            known++;
            ObjectDecoder.Decode(json, schema, out JsonObject expected, out _);
            ObjectDecoder.Decode(ProtobufDecoder.ToJson(File.ReadAllBytes(file), RequestBodies.SchemaOf), schema, out JsonObject read,
                out _);
            wrong.AddRange(Differences(expected, read, Path.GetFileName(file)));
        }

        // Job's alpha field is dropped anyway, Eviction's options need no kind, and the fixture's time in a map is the zero time.
        string[] harmless = [".spec.scheduling.", ".deleteOptions.kind:", ".deleteOptions.apiVersion:", ".disruptedPodsKey:"];
        wrong.RemoveAll(w => harmless.Any(h => w.Contains(h, StringComparison.Ordinal)));
        Assert.True(known > 50 && wrong.Count == 0, $"{known} fixtures\n{string.Join('\n', wrong)}");
    }

    // An embedded object has its kind only in JSON.
    private static IEnumerable<string> Differences(JsonNode? expected, JsonNode? read, string path) => (expected, read) switch
    {
        (JsonObject a, JsonObject b) => a.Select(static p => p.Key).Union(b.Select(static p => p.Key))
            .Where(name => !(name is "kind" or "apiVersion" && a.Has("metadata"))).SelectMany(n => Differences(a[n], b[n], $"{path}.{n}")),
        (JsonArray a, JsonArray b) when a.Count == b.Count => a.Zip(b).SelectMany(p => Differences(p.First, p.Second, path + "[]")),
        _ => JsonNode.DeepEquals(expected, read) ? [] : [$"{path}: {read?.ToJsonString()} instead of {expected?.ToJsonString()}"],
    };

    private static Task PutAsync(MemoryEtcd store, string key, byte[] value) =>
        store.TxnAsync(new EtcdTxn([], [new EtcdPut(Encoding.UTF8.GetBytes("/registry/" + key), value)], []),
            TestContext.Current.CancellationToken);
}
