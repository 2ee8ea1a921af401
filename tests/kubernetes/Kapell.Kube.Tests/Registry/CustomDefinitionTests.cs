using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Kinds.CustomResources;
using Kapell.Kinds.Resources.ApiExtensions;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Registry;

public sealed class CustomDefinitionTests
{
    private static readonly DateTimeOffset Now = new(2026, 1, 1, 0, 0, 0, TimeSpan.Zero);

    [Fact]
    public void A_definition_becomes_one_resource_for_each_served_version()
    {
        JsonObject crd = Crd("{name: v1, served: true, storage: true, subresources: {status: {}}, schema: {openAPIV3Schema: {type: "
            + "object}}}, {name: v2, served: true, storage: false, schema: {openAPIV3Schema: {type: object}}}, {name: v0, served: false, "
            + "storage: false, schema: {openAPIV3Schema: {type: object}}}");
        Assert.Empty(DefinitionValidation.Validate(crd));
        DefinitionNames.Settle(crd, [], Now);
        Assert.True(CustomDefinitions.IsEstablished(crd));
        IReadOnlyList<ResourceDefinition> served = CustomDefinitions.Of(crd);
        Assert.Equal(["v1", "v2"], served.Select(s => s.Version));
        Assert.Equal("status", served[0].Subresources.Single().Name);

        // Conversion without a webhook changes only the apiVersion.
        JsonObject o = YamlObject.Of("{apiVersion: example.com/v1, kind: Thing, metadata: {name: a}}").ToNode();
        served[1].FromStorage!(o);
        Assert.Equal("example.com/v2", o["apiVersion"]!.GetValue<string>());
        served[1].ToStorage!(o);
        Assert.Equal("example.com/v1", o["apiVersion"]!.GetValue<string>());
    }

    [Fact]
    public void A_second_definition_does_not_get_a_name_that_is_in_use()
    {
        JsonObject first = Crd("{name: v1, served: true, storage: true}");
        DefinitionNames.Settle(first, [], Now);
        JsonObject second = Crd("{name: v1, served: true, storage: true}", plural: "others", shortNames: "[th]");
        DefinitionNames.Settle(second, [first], Now);
        Assert.False(CustomDefinitions.IsEstablished(second));
        Assert.Contains("is already in use", second["status"]!["conditions"]!.ToJsonString(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("{type: object, properties: {a: {description: x}}}",
        "properties[a].type: Required value: must not be empty for specified object fields")]
    [InlineData("{type: object, properties: {a: {type: array}}}", "properties[a].items: Required value: must be specified")]
    [InlineData("{type: string}", "type: Invalid value: \"string\": must be object at the root")]
    [InlineData("{type: object, anyOf: [{properties: {b: {minimum: 1}}}]}",
        "properties[b]: Required value: because it is defined in spec.validation.openAPIV3Schema.anyOf[0].properties[b]")]
    [InlineData("{type: object, properties: {a: {type: integer}}, allOf: [{properties: {a: {type: integer}}}]}",
        "allOf[0].properties[a].type: Forbidden: must be empty to be structural")]
    [InlineData("{type: object, properties: {a: {type: string, pattern: '['}}}", "must be a valid regular expression")]
    [InlineData("{type: object, properties: {a: {x-kubernetes-int-or-string: true, anyOf: [{type: integer}, {type: string}]}}}", "")]
    [InlineData("{type: object, x-kubernetes-validations: [{rule: 'self.metadata.name == \"a\"'}]}", "")]
    [InlineData("{type: object, properties: {a: {type: string}}, x-kubernetes-validations: [{rule: 'self.a'}]}",
        "cel expression must evaluate to a bool")]
    [InlineData("{type: object, properties: {a: {type: string}}, x-kubernetes-validations: [{rule: 'self.a > 1'}]}",
        "found no matching overload for '_>_'")]
    [InlineData("{type: object, properties: {a: {type: string}}, x-kubernetes-validations: [{rule: 'true', reason: Nope}]}",
        "reason: Unsupported value: \"Nope\"")]
    [InlineData("{type: object, properties: {a: {type: string}}, x-kubernetes-validations: [{rule: 'true', fieldPath: .b}]}",
        "fieldPath: Invalid value: \".b\": must be a valid path")]
    [InlineData("{type: object, properties: {a: {type: array, items: {type: string}}}, x-kubernetes-validations: [{rule: 'self.a.all(x, "
        + "self.a.all(y, x == y))'}]}", "estimated rule cost exceeds budget")]
    [InlineData("{type: object, properties: {a: {type: array, maxItems: 100, items: {type: integer}}}, x-kubernetes-validations: [{rule: "
        + "'self.a.all(x, self.a.all(y, self.a.all(z, x + y > z && x != z)))'}]}",
        "estimated rule cost exceeds budget by factor of 1.")]
    [InlineData("{type: object, properties: {a: {type: array, items: {type: string}, x-kubernetes-validations: [{rule: 'self == "
        + "oldSelf'}]}}}", "")]
    [InlineData("{type: object, properties: {a: {type: array, items: {type: string, x-kubernetes-validations: [{rule: 'self == "
        + "oldSelf'}]}}}}",
        "oldSelf cannot be used on the uncorrelatable portion of the schema within spec.validation.openAPIV3Schema.properties[a]")]
    [InlineData("{type: object, properties: {a: {type: array, maxItems: 9, items: {type: string, maxLength: 9}}}, "
        + "x-kubernetes-validations: [{rule: 'self.a.all(x, self.a.all(y, x == y))'}]}", "")]
    public void A_schema_must_be_structural(string schema, string wanted)
    {
        string faults = string.Join('\n',
            DefinitionValidation.Validate(Crd($"{{name: v1, served: true, storage: true, schema: {{openAPIV3Schema: {schema}}}}}")));
        Assert.True(wanted.Length == 0 ? faults.Length == 0 : faults.Contains(wanted, StringComparison.Ordinal), faults);
    }

    [Theory]
    [InlineData("nullable: false, title: '', properties: {status: {type: object}}", "")]
    [InlineData("maxProperties: 3", "fields are allowed at the root of the schema if the status subresource is enabled")]
    public void The_schema_of_a_status_stands_alone(string fields, string wanted)
    {
        string faults = string.Join('\n', DefinitionValidation.Validate(
            Crd($"{{name: v1, served: true, storage: true, subresources: {{status: {{}}}}, schema: {{openAPIV3Schema: {{type: object, "
                + $"{fields}}}}}}}")));
        Assert.True(wanted.Length == 0 ? faults.Length == 0 : faults.Contains(wanted, StringComparison.Ordinal), faults);
    }

    [Fact]
    public void A_schema_may_have_200_levels()
    {
        string schema = "{type: string}";
        for (int i = 0; i < 200; i++)
        {
            schema = $"{{type: object, properties: {{a: {schema}}}}}";
        }

        Assert.Empty(DefinitionValidation.Validate(
            Crd($"{{name: v1, served: true, storage: true, schema: {{openAPIV3Schema: {schema}}}}}")));
    }

    [Theory]
    [InlineData(".spec.size", "")]
    [InlineData(".spec.none", "does not refer to a valid field")]
    [InlineData("spec.size", "expected [ or . but got: spec")]
    [InlineData(".spec", "must point to a field of type string, boolean or integer")]
    public void A_selectable_field_must_exist_in_the_schema(string path, string wanted)
    {
        string faults = string.Join('\n', DefinitionValidation.Validate(Crd(
            $"{{name: v1, served: true, storage: true, selectableFields: [{{jsonPath: '{path}'}}], schema: {{openAPIV3Schema: {{type: "
                + $"object, properties: {{spec: {{type: object, properties: {{size: {{type: integer}}}}}}}}}}}}}}")));
        Assert.True(wanted.Length == 0 ? faults.Length == 0 : faults.Contains(wanted, StringComparison.Ordinal), faults);
    }

    private static JsonObject Crd(string versions, string plural = "things", string shortNames = "[th]")
    {
        JsonObject crd = YamlObject.Of($$"""
            {apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: {{plural}}.example.com}, spec: {group: example.com, scope: Namespaced,
             names: {plural: {{plural}}, kind: Thing, shortNames: {{shortNames}}}, versions: [{{versions}}] } }
            """).ToNode();
        CustomResourceDefinitionResource.Definition.Default!(crd);
        return crd;
    }
}
