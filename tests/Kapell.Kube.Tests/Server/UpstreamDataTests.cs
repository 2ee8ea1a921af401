using System.Text;
using Kapell.Etcd.Client;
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
        await PutAsync(store, "apiextensions.k8s.io/customresourcedefinitions/things.example.com", Encoding.UTF8.GetBytes(Things));
        await using TestServer server = await TestServer.StartAsync(store: store);
        Assert.Equal("1", (string?)(await server.Get("/api/v1/namespaces/default/configmaps/m")).Is(200).Json["data"]!["a"]);
        Assert.Single((await server.Get("/api/v1/namespaces/default/configmaps")).Is(200).Json["items"]!.AsArray(),
            static m => (string?)m!["metadata"]!["name"] == "m");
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

    private static Task PutAsync(MemoryEtcd store, string key, byte[] value) =>
        store.TxnAsync(new EtcdTxn([], [new EtcdPut(Encoding.UTF8.GetBytes("/registry/" + key), value)], []),
            TestContext.Current.CancellationToken);
}
