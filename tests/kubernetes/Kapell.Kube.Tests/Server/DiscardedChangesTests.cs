using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Etcd.Client;
using Kapell.Kinds;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests that a change which the server discards or must refuse leaves no trace.</summary>
public sealed class DiscardedChangesTests
{
    private const string Merge = "application/merge-patch+json", Apply = "application/apply-patch+yaml";
    private const string Things = "/apis/a.example/v1/things", Pod = "/api/v1/namespaces/default/pods/p";

    [Fact]
    public void Each_status_declares_the_metadata_that_it_restores()
    {
        static JsonObject With(string value) => new()
        {
            ["metadata"] = new JsonObject(Strategies.UsersMetadata.Select(name => KeyValuePair.Create(name, name.EndsWith("ions")
                || name == "labels" ? new JsonObject { ["a"] = value } : (JsonNode?)new JsonArray(value)))),
        };
        Assert.All(BuiltinResources.All.Concat(BuiltinResources.Beta).SelectMany(static r => r.Subresources)
            .Where(static s => s is { Name: "status", PrepareForUpdate: not null }), static status =>
        {
            (JsonObject old, JsonObject updated) = (With("old"), With("new"));
            status.PrepareForUpdate!(updated, old, new RequestFacts("", "", DateTimeOffset.UnixEpoch));
            Assert.Equal(Strategies.UsersMetadata.Where(name => updated["metadata"]![name].SameAs(old["metadata"]![name])),
                status.KeptMetadata.Intersect(Strategies.UsersMetadata));
        });
    }

    [Theory]
    [InlineData("", Merge, """{"status":{"a":3,"c":1}}""")]
    [InlineData("", Apply, """{"apiVersion":"a.example/v1","kind":"Thing","metadata":{"name":"t"},"status":{"a":3}}""")]
    [InlineData("/status", Merge, """{"metadata":{"labels":{"a":"2","b":"1"}},"spec":{"a":2}}""")]
    [InlineData("/status", Apply, """{"apiVersion":"a.example/v1","kind":"Thing","metadata":{"name":"t","labels":{"a":"2"}}}""")]
    public async Task A_discarded_change_of_a_free_form_resource_moves_no_ownership(string subresource, string type, string patch)
    {
        await using TestServer server = await StartWithThingAsync();
        TestAnswer before = (await server.Patch(Things + "/t/status?fieldManager=operator", Merge, """{"status":{"a":1}}""")).Is(200);
        TestAnswer after = (await server.Patch($"{Things}/t{subresource}?fieldManager=other", type, patch)).Is(200);
        Assert.Equal(before.Json["metadata"]!["managedFields"]!.ToJsonString(), after.Json["metadata"]!["managedFields"]!.ToJsonString());
    }

    [Theory]
    [InlineData(Pod, """{"kind":"Secret"}""", "converting (v1.Secret) to (core.Pod): unknown conversion")]
    [InlineData(Pod, """{"apiVersion":"apps/v1"}""", "no kind \"Pod\" is registered for version \"apps/v1\"")]
    [InlineData(Things + "/t", """{"kind":"X"}""", "kind: Invalid value: \"X\": must be Thing")]
    [InlineData(Things + "/t", """{"apiVersion":"a.example/v2"}""", "must be a.example/v1")]
    public async Task A_patch_of_another_kind_is_refused(string path, string patch, string reason)
    {
        await using TestServer server = await StartWithThingAsync();
        await server.AddPodOnNode("p");
        Assert.Contains(reason, (await server.Patch(path, Merge, patch)).Is(422).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_object_that_is_stored_in_a_removed_version_can_be_patched()
    {
        await using TestServer server = await StartWithThingAsync();
        await server.Store.TxnAsync(new EtcdTxn([], [new EtcdPut("/registry/a.example/things/old"u8.ToArray(),
            """{"apiVersion":"a.example/v1alpha1","kind":"Thing","metadata":{"name":"old","uid":"1"}}"""u8.ToArray())], []),
            TestContext.Current.CancellationToken);
        Assert.Equal("a.example/v1", (await server.Patch(Things + "/old", Merge, """{"spec":{"a":1}}""")).Is(200).Json.Text("apiVersion"));
    }

    [Theory]
    [InlineData("""{"podIP":"10.0.0.1"}""")]
    [InlineData("""{"podIPs":[{"ip":"10.0.0.1"}]}""")]
    [InlineData("""{"podIP":"10.0.0.1","podIPs":[{"ip":"10.0.0.2"}]}""")]
    public async Task A_pod_has_its_address_in_both_fields(string status)
    {
        await using TestServer server = await TestServer.StartAsync();
        await server.AddPodOnNode("p");
        JsonNode now = (await server.Patch(Pod + "/status", Merge, $$"""{"status":{{status}}}""")).Is(200).Json["status"]!;
        Assert.Equal(("10.0.0.1", "10.0.0.1"), (now.Text("podIP"), Assert.Single(now.Items("podIPs")).Text("ip")));
    }

    private static async Task<TestServer> StartWithThingAsync()
    {
        TestServer server = await TestServer.StartAsync();
        (await server.Post("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", """
            {"metadata":{"name":"things.a.example"},"spec":{"group":"a.example","scope":"Cluster",
             "names":{"plural":"things","kind":"Thing"},"versions":[{"name":"v1","served":true,"storage":true,"subresources":{"status":{}},
             "schema":{"openAPIV3Schema":{"type":"object","x-kubernetes-preserve-unknown-fields":true}}}]}}
            """)).Is(201);
        await server.Until(() => server.Post(Things, """
            {"apiVersion":"a.example/v1","kind":"Thing","metadata":{"name":"t","labels":{"a":"1"}},"spec":{"a":1}}
            """), static a => Task.FromResult(a.Code == 201));
        return server;
    }
}
