using System.Text.Json.Nodes;
using Kapell.Control.Tests.Bench;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Server;

/// <summary>The cases of patches and applies in which users lost data or access. Kapell.Differential compares generated ones.</summary>
public sealed class PatchTests : IDisposable
{
    private const string Merge = "application/merge-patch+json";
    private const string Binding = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings/a";
    private const string Deployment = "/apis/apps/v1/namespaces/default/deployments/a";
    private const string Thing = "/apis/example.org/v1/things/a";
    private readonly FakeCluster _cluster = new();

    public void Dispose() => _cluster.Dispose();

    [Theory]
    [InlineData("[]")]
    [InlineData("null")]
    public void An_applied_empty_list_conflicts_and_then_revokes(string none)
    {
        const string Head = "rbac.authorization.k8s.io/v1 RoleBinding";
        Apply(Binding, "first", Head, "roleRef: {kind: Role, name: a}, subjects: [{kind: User, name: u}]").Taken();
        Assert.Equal(409, Apply(Binding, "second", Head, "subjects: " + none).Code);
        Assert.False(Apply(Binding, "second&force=true", Head, "subjects: " + none).Taken().ToNode().ContainsKey("subjects"));
    }

    [Fact]
    public void An_apply_keeps_duplicates_that_it_does_not_name()
    {
        CreateDeployment("[{name: A, value: a}, {name: A, value: b}]");
        KubeObject applied = Apply(Deployment, "second", "apps/v1 Deployment",
            "spec: {template: {spec: {containers: [{name: c, env: [{name: B, value: c}]}]}}}").Taken();
        JsonObject container = applied.ToNode().Object("spec", "template", "spec").Items("containers").Single();
        Assert.Equal(["a", "b", "c"], container.Items("env").Select(static variable => variable.Text("value")));
    }

    [Fact]
    public void An_apply_of_the_scale_meets_the_owner_of_the_replicas()
    {
        CreateDeployment("[]");
        Assert.Equal(409, Apply(Deployment + "/scale", "second", "autoscaling/v1 Scale", "spec: {replicas: 2}").Code);
        Apply(Deployment + "/scale", "second&force=true", "autoscaling/v1 Scale", "spec: {replicas: 2}").Taken();
        Assert.Contains("\"second\" with subresource", Apply(Deployment, "first", "apps/v1 Deployment", "spec: {replicas: 3}").Message);
    }

    [Theory]
    [InlineData("")]
    [InlineData("/status")]
    public void A_patch_for_another_UID_is_invalid(string subresource)
    {
        CreateDeployment("[]");
        Answer answer = _cluster.Ask("PATCH", Deployment + subresource, """{"metadata":{"uid":"other"}}""", Merge);
        Assert.Equal(422, answer.Code);
        Assert.Contains("metadata.uid: Invalid value", answer.Message);
    }

    [Fact]
    public void A_field_that_left_the_schema_blocks_no_strict_patch()
    {
        Define("a: {type: integer}, b: {type: integer}");
        Apply(Thing, "first", "example.org/v1 Thing", "a: 1, b: 1").Taken();
        Define("a: {type: integer}");
        Assert.False(_cluster.Ask("GET", Thing).Taken().ToNode().Has("b"));
        Assert.Equal(200, _cluster.Ask("PATCH", Thing + "?fieldValidation=Strict", """{"a":2}""", Merge).Code);
    }

    [Fact]
    public void The_owner_of_a_part_owns_a_map_that_became_atomic()
    {
        Define("a: {type: object, additionalProperties: {type: integer}}");
        Apply(Thing, "first", "example.org/v1 Thing", "a: {b: 1}").Taken();
        Define("a: {type: object, additionalProperties: {type: integer}, x-kubernetes-map-type: atomic}");
        Assert.Equal(409, Apply(Thing, "second", "example.org/v1 Thing", "a: {c: 1}").Code);
    }

    [Fact]
    public void An_invalid_embedded_object_blocks_no_change_of_other_fields()
    {
        Define("a: {type: object, x-kubernetes-preserve-unknown-fields: true}");
        Apply(Thing, "first", "example.org/v1 Thing", "a: {metadata: {labels: 1}}").Taken();
        Define("a: {type: object, x-kubernetes-preserve-unknown-fields: true, x-kubernetes-embedded-resource: true}");
        Assert.Equal(200, _cluster.Ask("PATCH", Thing, """{"a":{"b":1}}""", Merge).Code);
        Assert.Equal(422, _cluster.Ask("PATCH", Thing, """{"a":{"kind":""}}""", Merge).Code);
    }

    [Theory]
    [InlineData("default")]
    [InlineData("example")]
    [InlineData("additionalProperties")]
    public void OpenAPI_lets_clients_put_a_scalar_into_a_definition(string keyword)
    {
        JsonObject? types = JsonNode.Parse(_cluster.Ask("GET", "/openapi/v2").Text).Object("definitions");
        JsonObject? field = types.Object("io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaProps", "properties", keyword);
        Assert.False(types.Object(field.Text("$ref").Split('/')[^1])!.ContainsKey("type"));
    }

    private void CreateDeployment(string env) => _cluster.Create($$"""
        apiVersion: apps/v1
        kind: Deployment
        metadata: { name: a }
        spec:
          selector: { matchLabels: { a: b } }
          template: { metadata: { labels: { a: b } }, spec: { containers: [{ name: c, image: i, env: {{env}} }] } }
        """);

    private void Define(string properties)
    {
        const string Name = "things.example.org";
        Apply("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/" + Name, "first",
            "apiextensions.k8s.io/v1 CustomResourceDefinition",
            "spec: {group: example.org, scope: Cluster, names: {plural: things, kind: Thing}, versions: [{name: v1, served: true, "
            + "storage: true, schema: {openAPIV3Schema: {type: object, properties: {" + properties + "}}}}]}", Name).Taken();
        _cluster.Pass(TimeSpan.FromSeconds(1));
    }

    /// <param name="head">The apiVersion and the kind.</param>
    private Answer Apply(string path, string manager, string head, string fields, string name = "a") => _cluster.Ask(
        "PATCH", $"{path}?fieldManager={manager}",
        $"{{apiVersion: {head.Split(' ')[0]}, kind: {head.Split(' ')[1]}, metadata: {{name: {name}}}, {fields}}}",
        "application/apply-patch+yaml");
}
