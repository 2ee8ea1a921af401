using System.Text.Json.Nodes;
using Kapell.ApiServer.OpenApi;
using Kapell.Machinery;
using Kapell.Machinery.Apply;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Structural;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

/// <summary>Tests server-side apply of custom resources. Kapell.Differential compares random cases with upstream.</summary>
public sealed class FreeFormApplyTests
{
    private const string Version = "a.example/v1";
    private const string Free = "x-kubernetes-preserve-unknown-fields: true";
    private static readonly DateTimeOffset Now = new(2026, 1, 2, 3, 4, 5, TimeSpan.Zero);
    private static readonly TypeSchema Schema = TypedSchemas.Of("Release", new GroupVersionKind("a.example", "v1", "Release"),
        StructuralSchema.Read(Yaml($$"""
            type: object
            {{Free}}
            properties:
              any: { {{Free}} }
              free: {type: object, {{Free}} }
              mixed: {type: object, {{Free}}, properties: {image: {type: string} } }
              whole: {type: object, {{Free}}, x-kubernetes-map-type: atomic}
              plain: {type: object, properties: {a: {type: integer}, b: {type: integer} } }
              sets: {type: object, additionalProperties: {type: array, x-kubernetes-list-type: set, items: {type: string} } }
            """)), BuiltinSchemas.Set.Get("io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"));

    [Theory]
    [InlineData("any")]
    [InlineData("free")]
    [InlineData("mixed")]
    [InlineData("undeclared")]
    public void Managers_share_a_free_form_object_field_by_field(string field)
    {
        JsonObject live = Apply(null, "git", $"{field}: {{image: web, db: {{password: kept, old: 1}}}}");
        live = Apply(live, "scaler", $"{field}: {{replicas: 3, db: {{size: 1}}}}", force: true);
        live = Apply(live, "git", $"{field}: {{image: web, db: {{password: kept}}}}");
        Has(live, field, "{image: web, replicas: 3, db: {password: kept, size: 1}}");
        Assert.True(Assert.Throws<StatusException>(() => Apply(live, "scaler", $"{field}: {{db: [1]}}")).IsConflict);
    }

    [Fact]
    public void Atomic_objects_lists_and_null_replace_the_value()
    {
        JsonObject live = Apply(null, "git", "whole: {a: 1}, any: {list: [1], gone: 1}");
        live = Apply(live, "scaler", "whole: {b: 2}, any: {list: [2], gone: null}", force: true);
        Has(live, "whole", "{b: 2}");
        Has(live, "any", "{list: [2], gone: null}");
    }

    [Fact]
    public void A_set_in_a_map_is_merged() =>
        Has(Apply(Apply(null, "git", "sets: {a: [p]}"), "scaler", "sets: {a: [q]}"), "sets", "{a: [p, q]}");

    [Fact]
    public void A_field_that_an_updater_owns_too_stays_when_the_applier_omits_it()
    {
        JsonObject live = Object("plain: {a: 1}");
        ManagedFields.OnUpdate(null, live, "kubectl-create", Version, "", Now, Schema);
        Has(Apply(Apply(live, "git", "plain: {a: 1, b: 1}"), "git", "plain: {b: 1}"), "plain", "{a: 1, b: 1}");
    }

    [Fact]
    public void A_write_of_the_status_takes_no_field_of_the_spec_that_it_cannot_change()
    {
        JsonObject stored = Apply(null, "git", "spec: {a: 1}"), patched = stored.DeepClone().AsObject();
        patched["spec"]!["a"] = 2;
        ManagedFields.OnUpdate(stored, patched, "operator", Version, "status", Now, Schema);
        Assert.True(JsonNode.DeepEquals(stored["metadata"], patched["metadata"]), patched["metadata"]!.ToJsonString());
    }

    [Fact]
    public void The_recorded_owner_of_a_whole_value_owns_each_of_its_fields()
    {
        JsonObject stored = Object("free: {image: web, old: {a: 1}}");
        stored["metadata"]!["managedFields"] = new JsonArray(
            Yaml($"{{manager: git, operation: Apply, apiVersion: {Version}, fieldsType: FieldsV1, fieldsV1: {{'f:free': {{}}}}}}"));
        Assert.True(Assert.Throws<StatusException>(() => Apply(stored, "scaler", "free: {image: other}")).IsConflict);
        Has(Apply(stored, "git", "free: {image: web}"), "free", "{image: web}");

        JsonObject patched = stored.DeepClone().AsObject();
        patched["free"]!["replicas"] = 3;
        ManagedFields.OnUpdate(stored, patched, "scaler", Version, "", Now, Schema);
        Has(Apply(patched, "git", "free: {image: web}"), "free", "{image: web, replicas: 3}");
    }

    [Theory]
    [InlineData("any")]
    [InlineData("free")]
    [InlineData("mixed")]
    [InlineData("undeclared")]
    public void The_owner_of_an_empty_object_does_not_own_what_a_webhook_or_a_default_puts_there(string field)
    {
        JsonObject created = Object($"{field}: {{}}");
        ManagedFields.OnUpdate(null, created, "kubectl-create", Version, "", Now, Schema);
        foreach (JsonObject stored in (JsonObject[])[created, Apply(null, "git", $"{field}: {{}}")])
        {
            stored[field]!["image"] = "injected";
            JsonObject again = Apply(Apply(stored, "git", $"{field}: {{}}"), "git", $"{field}: {{}}");
            Has(again, field, "{image: injected}");
            Has(Apply(again, "scaler", $"{field}: {{image: mine}}"), field, "{image: mine}");
        }
    }

    [Fact]
    public void The_owner_of_a_null_keeps_it_while_another_manager_fills_and_empties_it()
    {
        JsonObject live = Apply(Apply(null, "git", "free: {a: null}"), "scaler", "free: {a: {b: 1}}");
        live = Apply(live, "scaler", "free: {c: 1}");
        Has(live, "free", "{a: null, c: 1}");
        Assert.True(Assert.Throws<StatusException>(() => Apply(live, "scaler", "free: {a: 1}")).IsConflict);
    }

    [Fact]
    public void The_owners_of_a_very_deep_value_can_be_read_back()
    {
        string Deep(int leaf) => "free: " + string.Concat(Enumerable.Repeat("{a: ", 200)) + leaf + new string('}', 200);
        Assert.Contains("\"git\"", Assert.Throws<StatusException>(() => Apply(Apply(null, "git", Deep(1)), "scaler", Deep(2))).Message,
            StringComparison.Ordinal);
    }

    private static JsonObject Yaml(string text) => YamlObject.Of(text).ToNode();

    private static JsonObject Object(string fields) => Yaml($"{{apiVersion: {Version}, kind: Release, metadata: {{name: a}}, {fields}}}");

    private static JsonObject Apply(JsonObject? live, string manager, string fields, bool force = false) =>
        ServerSideApply.Apply(live, Object(fields), manager, force, Version, "", Now, Schema);

    private static void Has(JsonObject live, string field, string value) =>
        Assert.True(JsonNode.DeepEquals(Yaml(value), live[field]), $"{field} is {live[field]?.ToJsonString()}, not {value}");
}
