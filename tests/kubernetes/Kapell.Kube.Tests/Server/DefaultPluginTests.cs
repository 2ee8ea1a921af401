using System.Text.Json.Nodes;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests rules of the default admission plugins that involve a second object.</summary>
public sealed class DefaultPluginTests
{
    private const string Core = "/api/v1/namespaces/default/";
    private const string Claims = Core + "persistentvolumeclaims";
    private const string Merge = "application/merge-patch+json";

    [Fact]
    public async Task A_terminating_claim_outside_a_newer_LimitRange_can_lose_its_finalizer()
    {
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post(Claims, Claim("name: a"))).Is(201);
        await CreateAsync(server, Core + "limitranges", "spec: {limits: [{type: PersistentVolumeClaim, min: {storage: 2}}]}");
        await server.Until(() => server.Post(Claims + "?dryRun=All", Claim("name: b")), static a => Task.FromResult(a.Code == 403));

        (await server.Send("DELETE", Claims + "/a", "")).Is(200);
        (await server.Patch(Claims + "/a", Merge, """{"metadata":{"finalizers":null}}""")).Is(200);
    }

    [Fact]
    public async Task A_claim_that_names_its_class_in_the_beta_annotation_can_grow()
    {
        await using TestServer server = await TestServer.StartAsync();
        await CreateAsync(server, "/apis/storage.k8s.io/v1/storageclasses", "provisioner: a, allowVolumeExpansion: true");
        (await server.Post(Claims, Claim("name: a, annotations: {volume.beta.kubernetes.io/storage-class: a}"))).Is(201);
        (await server.Patch(Claims + "/a/status", Merge, """{"status":{"phase":"Bound"}}""")).Is(200);

        const string Grow = """{"spec":{"resources":{"requests":{"storage":2}}}}""";
        (await server.Until(() => server.Patch(Claims + "/a", Merge, Grow), static a => Task.FromResult(a.Code != 403))).Is(200);
    }

    [Fact]
    public async Task A_toleration_of_a_RuntimeClass_replaces_those_that_it_covers()
    {
        await using TestServer server = await TestServer.StartAsync();
        await server.Post(Core + "serviceaccounts", """{"metadata":{"name":"default"}}""");
        await CreateAsync(server, "/apis/node.k8s.io/v1/runtimeclasses", "handler: a, scheduling: {tolerations: [{operator: Exists}]}");
        JsonObject pod = await CreateAsync(server, Core + "pods",
            "spec: {runtimeClassName: a, tolerations: [{key: a}], containers: [{name: a, image: a}]}");
        Assert.Equal("""[{"operator":"Exists"}]""", pod.Object("spec").Array("tolerations")!.ToJsonString());
    }

    private static string Json(string metadata, string rest) =>
        YamlObject.Of($"{{metadata: {{{metadata}}}, {rest}}}").ToNode().ToJsonString();

    private static string Claim(string metadata) =>
        Json(metadata, "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1}}}");

    private static async Task<JsonObject> CreateAsync(TestServer server, string collection, string fields) =>
        (await server.Post(collection, Json("name: a", fields))).Is(201).Json;
}
