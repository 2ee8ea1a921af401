using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Storage;
using Kapell.Etcd.Client;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Manifests spell out zero values, and Go clients write objects back without them.</summary>
public sealed class WrittenZerosTests
{
    private const string Deployments = "/apis/apps/v1/namespaces/default/deployments", Merge = "application/merge-patch+json";
    private const string Zeros = """
        {"hostPID":false,"automountServiceAccountToken":false,"volumes":[{"name":"v","emptyDir":{"medium":""}}],
         "containers":[{"name":"a","image":"a","env":[{"name":"A","value":""}],"ports":[{"containerPort":80,"hostPort":0}],
          "securityContext":{"runAsUser":0},"readinessProbe":{"httpGet":{"port":80,"httpHeaders":[{"name":"Accept","value":""}]}}}]}
        """;
    private const string Deployment = $$$"""
        {"apiVersion":"apps/v1","kind":"Deployment","metadata":{"name":"a"},
         "spec":{"paused":false,"selector":{"matchLabels":{"a":"b"}},"template":{"metadata":{"labels":{"a":"b"}},"spec":{{{Zeros}}} } } }
        """;

    [Fact]
    public async Task Only_the_zeros_that_Go_omits_are_dropped()
    {
        await using TestServer server = await TestServer.StartAsync();
        JsonNode spec = (await server.Post("/api/v1/namespaces/default/pods", $$"""{"metadata":{"name":"a"},"spec":{{Zeros}} }"""))
            .Is(201).Json["spec"]!;
        Assert.DoesNotMatch("hostPID|medium|hostPort|\"A\",", spec.ToJsonString());
        Assert.False(spec.BoolOrNull("automountServiceAccountToken"));
        Assert.Equal(0, spec["containers"]![0].Object("securityContext").LongOrNull("runAsUser"));
        Assert.Contains("""{"name":"Accept","value":""}""", spec.ToJsonString(), StringComparison.Ordinal);
        (await server.Patch("/api/v1/namespaces/default/pods/a", Merge, """{"spec":{"hostIPC":false}}""")).Is(200);
    }

    [Theory]
    [InlineData("\"paused\":false")]
    [InlineData("\"minReadySeconds\":0")]
    [InlineData("\"minReadySeconds\":\n0 ")]
    [InlineData("\"strategy\":{\"type\":\"\"}")]
    public void A_stored_zero_is_found_at_every_offset(string zero) => Assert.All(Enumerable.Range(0, 40), blanks =>
        Assert.NotNull(StoredZeros.Dropped("deployments", Encoding.UTF8.GetBytes("{\"spec\":{" + new string(' ', blanks) + zero + "}}"))));

    [Fact]
    public async Task An_applied_zero_takes_its_field_and_a_repeated_apply_writes_nothing()
    {
        await using TestServer server = await TestServer.StartAsync();
        Task<TestAnswer> Apply() => server.Patch(Deployments + "/a?fieldManager=m&force=true", "application/apply-patch+yaml", Deployment);
        (await Apply()).Is(201);
        (await server.Patch(Deployments + "/a", Merge, """{"spec":{"paused":true}}""")).Is(200);
        TestAnswer first = (await Apply()).Is(200);
        Assert.False(first.Json["spec"].Has("paused"));
        server.Time.Advance(TimeSpan.FromSeconds(5));
        Assert.Equal(first.Text, (await Apply()).Is(200).Text);
    }

    [Fact]
    public async Task Zeros_that_an_earlier_release_stored_roll_nothing_out()
    {
        await using TestServer server = await TestServer.StartAsync();
        JsonNode created = (await server.Post(Deployments, Deployment)).Is(201).Json;
        JsonNode template = created["spec"]!["template"]!.DeepClone();
        created["spec"]!["template"]!["spec"]!["hostPID"] = false;
        created["metadata"]!.AsObject().Remove("resourceVersion");
        await PutAsync(server, "deployments/default/a", created.ToJsonString());
        await PutAsync(server, "controllerrevisions/default/a", """
            {"apiVersion":"apps/v1","kind":"ControllerRevision","metadata":{"name":"a","namespace":"default"},"revision":1,
             "data":{"spec":{"template":{"$patch":"replace","spec":{"hostPID":false,"hostIPC":true}}}}}
            """);
        Assert.Equal("""{"hostIPC":true}""", (await server.Get("/apis/apps/v1/namespaces/default/controllerrevisions/a")).Is(200)
            .Json.Object("data", "spec", "template", "spec")!.ToJsonString());

        TestAnswer read = (await server.Get(Deployments + "/a")).Is(200);
        Assert.Equal(read.Text, (await server.Send("PUT", Deployments + "/a", read.Text)).Is(200).Text);
        TestAnswer scaled = (await server.Patch(Deployments + "/a", Merge, """{"spec":{"replicas":5}}""")).Is(200);
        Assert.True(JsonNode.DeepEquals(template, scaled.Json["spec"]!["template"]));

        // A server of that release still finds the template that its ReplicaSet has.
        Assert.Contains("\"hostPID\":false", await StoredAsync(server), StringComparison.Ordinal);
        (await server.Patch(Deployments + "/a", Merge, """{"spec":{"template":{"spec":{"hostname":"b"}}}}""")).Is(200);
        Assert.DoesNotContain("\"hostPID\":false", await StoredAsync(server), StringComparison.Ordinal);
    }

    private static Task<EtcdTxnResult> PutAsync(TestServer server, string key, string value) => server.Store.TxnAsync(
        new EtcdTxn([], [new EtcdPut(Encoding.UTF8.GetBytes("/registry/" + key), Encoding.UTF8.GetBytes(value))], []),
        TestContext.Current.CancellationToken);

    private static async Task<string> StoredAsync(TestServer server) => Encoding.UTF8.GetString((await server.Store.RangeAsync(
        new EtcdRange("/registry/deployments/default/a"u8.ToArray()), TestContext.Current.CancellationToken)).Entries[0].Value.Span);
}
