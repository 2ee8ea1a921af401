using System.Text.Json.Nodes;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Fields that the server fills in or leaves out, as kube-apiserver 1.34 does.</summary>
public sealed class FilledFieldsTests
{
    private const string Claims = "/api/v1/namespaces/default/persistentvolumeclaims";
    private const string Snapshot = """{"apiGroup":"snapshot.storage.k8s.io","kind":"VolumeSnapshot","name":"a"}""";

    [Theory]
    [InlineData("dataSource", Snapshot)]
    [InlineData("dataSourceRef", Snapshot)]
    [InlineData("dataSource", """{"apiGroup":null,"kind":"PersistentVolumeClaim","name":"a"}""")]
    [InlineData("dataSourceRef", """{"apiGroup":"a.b","kind":"Backup","name":"a"}""")]
    public async Task The_data_source_of_a_claim_is_mirrored_in_both_fields(string field, string source)
    {
        await using TestServer server = await TestServer.StartAsync();
        JsonNode wanted = JsonNode.Parse(source)!;
        JsonNode made = (await server.Post(Claims, Claim($"{field}\":{source}"))).Is(201).Json["spec"]!;
        Assert.True(JsonNode.DeepEquals(wanted, made["dataSource"]) && JsonNode.DeepEquals(wanted, made["dataSourceRef"]),
            made.ToJsonString());

        // A client that knows only one of the two fields omits the other in its update.
        JsonNode kept = (await server.Patch(Claims + "/x", "application/merge-patch+json",
            """{"metadata":{"labels":{"a":"b"}},"spec":{"dataSourceRef":null}}""")).Is(200).Json["spec"]!;
        Assert.True(JsonNode.DeepEquals(wanted, kept["dataSourceRef"]), kept.ToJsonString());
    }

    [Theory]
    [InlineData(""""dataSource":{"kind":"ConfigMap","name":"a"}"""")]
    [InlineData(""""dataSource":{"apiGroup":"a.b","kind":"Backup","name":"a"}"""")]
    [InlineData(""""dataSourceRef":{"apiGroup":"a.b","kind":"Backup","name":"a","namespace":"other"}"""")]
    public async Task Sources_that_upstream_ignores_are_left_out(string source)
    {
        await using TestServer server = await TestServer.StartAsync();
        JsonObject spec = (await server.Post(Claims, Claim(source))).Is(201).Json["spec"]!.AsObject();
        Assert.False(spec.ContainsKey("dataSource") || spec.ContainsKey("dataSourceRef"), spec.ToJsonString());
    }

    [Fact]
    public async Task Sources_that_contradict_each_other_are_refused()
    {
        await using TestServer server = await TestServer.StartAsync();
        TestAnswer answer = await server.Post(Claims,
            Claim(""""dataSource":{"kind":"PersistentVolumeClaim","name":"a"},"dataSourceRef":{"kind":"PersistentVolumeClaim","name":"b"}""""));
        Assert.EndsWith("spec: Invalid value: {}: must match dataSourceRef", answer.Is(422).Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("networking.k8s.io/v1/servicecidrs", """{"cidrs":["192.0.2.0/24"]}""")]
    [InlineData("flowcontrol.apiserver.k8s.io/v1/flowschemas", """{"matchingPrecedence":100,"priorityLevelConfiguration":{"name":"a"}}""")]
    [InlineData("flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations",
        """{"type":"Limited","limited":{"limitResponse":{"type":"Reject"}}}""")]
    [InlineData("resource.k8s.io/v1/namespaces/default/resourceclaims",
        """{"devices":{"requests":[{"name":"a","exactly":{"deviceClassName":"a"}}]}}""")]
    [InlineData("admissionregistration.k8s.io/v1/validatingadmissionpolicies", """
        {"matchConstraints":{"resourceRules":[{"operations":["CREATE"],"apiGroups":["a"],"apiVersions":["v1"],"resources":["b"]}]},"validations":[{"expression":"true"}]}
        """)]
    public async Task A_new_object_shows_its_empty_status(string path, string spec)
    {
        await using TestServer server = await TestServer.StartAsync();
        TestAnswer answer = await server.Post($"/apis/{path}?dryRun=All", $$"""{"metadata":{"name":"x"},"spec":{{spec}}}""");
        Assert.Equal("{}", answer.Is(201).Json["status"]?.ToJsonString());
    }

    [Fact]
    public async Task A_daemon_set_counts_the_changes_of_its_template()
    {
        await using TestServer server = await TestServer.StartAsync();
        const string Sets = "/apis/apps/v1/namespaces/default/daemonsets", Merge = "application/merge-patch+json";
        static string? Count(TestAnswer answer) =>
            answer.Json["metadata"]!["annotations"]?["deprecated.daemonset.template.generation"]?.GetValue<string>();
        Assert.Equal("1", Count((await server.Post(Sets, """
            {"metadata":{"name":"x"},"spec":{"selector":{"matchLabels":{"a":"b"}},"template":{"metadata":{"labels":{"a":"b"}},"spec":{"containers":[{"name":"a","image":"a"}]}}}}
            """)).Is(201)));
        Assert.Equal("1", Count(
            (await server.Patch(Sets + "/x", Merge, """{"metadata":{"annotations":null},"spec":{"minReadySeconds":2}}""")).Is(200)));
        Assert.Equal("2", Count((await server.Patch(Sets + "/x", Merge, """{"spec":{"template":{"spec":{"hostname":"x"}}}}""")).Is(200)));
        Assert.Equal("2", Count(
            (await server.Patch(Sets + "/x/status", Merge, """{"metadata":{"annotations":null},"status":{"numberReady":1}}""")).Is(200)));
    }

    [Fact]
    public async Task A_volume_attributes_class_gets_a_protection_finalizer()
    {
        await using TestServer server = await TestServer.StartAsync();
        TestAnswer made = await server.Post("/apis/storage.k8s.io/v1/volumeattributesclasses",
            """{"metadata":{"name":"x"},"driverName":"a.b","parameters":{"a":"b"}}""");
        Assert.Equal("""["kubernetes.io/vac-protection"]""", made.Is(201).Json["metadata"]!["finalizers"]!.ToJsonString());
    }

    [Theory]
    [InlineData("api/v1", "Binding")]
    [InlineData("api/v1", "ComponentStatus")]
    [InlineData("apis/authentication.k8s.io/v1", "TokenReview")]
    [InlineData("apis/authorization.k8s.io/v1", "LocalSubjectAccessReview")]
    public async Task Kinds_that_are_never_stored_are_documented(string path, string kind)
    {
        await using TestServer server = await TestServer.StartAsync();
        JsonObject schemas = (await server.Get("/openapi/v3/" + path)).Is(200).Json["components"]!["schemas"]!.AsObject();
        Assert.Contains(schemas, s => s.Value!["x-kubernetes-group-version-kind"]?[0]?["kind"]?.GetValue<string>() == kind);
        Assert.Contains($"\"kind\":\"{kind}\"", (await server.Get("/openapi/v2")).Is(200).Text, StringComparison.Ordinal);
    }

    /// <summary>Returns a claim as JSON.</summary>
    /// <param name="more">Further fields of the spec, without the first quotation mark.</param>
    private static string Claim(string more) => $$$"""
        {"metadata":{"name":"x"},"spec":{"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1Gi"}},"{{{more}}}}}
        """;
}
