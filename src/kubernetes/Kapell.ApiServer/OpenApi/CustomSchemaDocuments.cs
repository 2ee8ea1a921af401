using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;
using Kapell.Machinery.Schemas;

namespace Kapell.ApiServer.OpenApi;

/// <summary>Builds the OpenAPI schemas of custom resources: the CRD's schema plus apiVersion, kind and metadata.</summary>
internal sealed class CustomSchemaDocuments(IEnumerable<ResourceDefinition> resources, bool three)
{
    public const string ObjectMeta = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";
    public const string ListMeta = "io.k8s.apimachinery.pkg.apis.meta.v1.ListMeta";

    // apiVersion, kind and metadata get the same descriptions as in built-in types, so that tools recognize them.
    private static readonly Lazy<(string ApiVersion, string Kind, string Metadata)> Descriptions = new(static () =>
    {
        TypeSchema any = BuiltinSchemas.Set.Get("io.k8s.api.core.v1.ConfigMap");
        string Of(string field) => any.Fields.First(f => f.Name == field).Description;
        return (Of("apiVersion"), Of("kind"), Of("metadata"));
    });

    // Keywords that OpenAPI v2 lacks. They are removed from v2 schemas, which then accept more values.
    private static readonly string[] OnlyInThree = ["nullable", "oneOf", "anyOf", "allOf", "not"];
    private readonly Dictionary<string, ResourceDefinition> _byName = resources.Where(r => r.Custom is not null)
        .ToDictionary(r => r.SchemaName, StringComparer.Ordinal);

    public bool Knows(string name) =>
        _byName.ContainsKey(name) || (name.EndsWith("List", StringComparison.Ordinal) && _byName.ContainsKey(name[..^4]));

    /// <summary>The schema of a custom resource or of its list; null for other names.</summary>
    public JsonObject? Find(string name, Func<string, JsonObject> reference)
    {
        if (_byName.TryGetValue(name, out ResourceDefinition? definition))
        {
            return Item(definition, reference);
        }

        return name.EndsWith("List", StringComparison.Ordinal) && _byName.TryGetValue(name[..^4], out ResourceDefinition? items)
            ? List(items, reference) : null;
    }

    private JsonObject Item(ResourceDefinition definition, Func<string, JsonObject> reference)
    {
        JsonObject schema = definition.Custom!.Schema.Json.DeepClone().AsObject();
        if (!three)
        {
            // kubectl rejects fields that a schema's properties do not list, so a schema that preserves unknown fields lists none.
            if (schema["x-kubernetes-preserve-unknown-fields"].AsBool() == true)
            {
                return new JsonObject { ["type"] = "object", ["x-kubernetes-group-version-kind"] = new JsonArray(Kind(definition, "")) };
            }

            ForVersionTwo(schema);
        }

        JsonObject properties = schema["properties"] as JsonObject ?? [];
        schema["properties"] = properties;
        properties["apiVersion"] = Text(Descriptions.Value.ApiVersion);
        properties["kind"] = Text(Descriptions.Value.Kind);
        JsonObject metadata = three ? new JsonObject { ["allOf"] = new JsonArray(reference(ObjectMeta)) } : reference(ObjectMeta);
        metadata["description"] = Descriptions.Value.Metadata;
        properties["metadata"] = metadata;
        schema["x-kubernetes-group-version-kind"] = new JsonArray(Kind(definition, ""));
        return schema;
    }

    private static JsonObject List(ResourceDefinition definition, Func<string, JsonObject> reference) => new()
    {
        ["description"] = $"{definition.Kind}List is a list of {definition.Kind}", ["type"] = "object",
        ["required"] = new JsonArray("items"),
        ["properties"] = new JsonObject
        {
            ["apiVersion"] = Text(Descriptions.Value.ApiVersion), ["kind"] = Text(Descriptions.Value.Kind),
            ["metadata"] = reference(ListMeta),
            ["items"] = new JsonObject { ["type"] = "array", ["description"] = "The objects.",
                ["items"] = reference(definition.SchemaName) },
        },
        ["x-kubernetes-group-version-kind"] = new JsonArray(Kind(definition, "List")),
    };

    private static JsonObject Text(string description) => new() { ["description"] = description, ["type"] = "string" };

    private static JsonObject Kind(ResourceDefinition definition, string suffix) =>
        new() { ["group"] = definition.Group, ["kind"] = definition.Kind + suffix, ["version"] = definition.Version };

    private static void ForVersionTwo(JsonObject schema)
    {
        bool any = schema["nullable"].AsBool() == true || schema["x-kubernetes-int-or-string"].AsBool() == true
            || schema["x-kubernetes-preserve-unknown-fields"].AsBool() == true;
        foreach (string name in OnlyInThree)
        {
            schema.Remove(name);
        }

        if (any)
        {
            foreach (string name in (string[])["type", "items", "properties", "additionalProperties", "required", "default"])
            {
                schema.Remove(name);
            }
        }

        foreach (JsonObject child in (schema["properties"] as JsonObject ?? []).Select(p => p.Value).Append(schema["items"])
            .Append(schema["additionalProperties"]).OfType<JsonObject>())
        {
            ForVersionTwo(child);
        }
    }
}
