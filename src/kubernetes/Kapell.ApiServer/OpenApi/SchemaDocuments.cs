using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Machinery.Schemas;
using ValueKind = Kapell.Machinery.Schemas.ValueKind;

namespace Kapell.ApiServer.OpenApi;

/// <summary>
/// Types as OpenAPI schemas (kube-openapi's shapes), for version 2 (<c>definitions</c>) or 3 (<c>components.schemas</c>).
/// </summary>
internal sealed class SchemaDocuments(SchemaSet schemas, IReadOnlyList<ResourceDefinition> resources, bool three)
{
    private const string Quantity = "io.k8s.apimachinery.pkg.api.resource.Quantity";
    private const string IntOrString = "io.k8s.apimachinery.pkg.util.intstr.IntOrString";
    private const string Time = "io.k8s.apimachinery.pkg.apis.meta.v1.Time";
    private const string MicroTime = "io.k8s.apimachinery.pkg.apis.meta.v1.MicroTime";
    private const string RawExtension = "io.k8s.apimachinery.pkg.runtime.RawExtension";
    private const string Extensions = "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.";

    /// <summary>The body of PATCH requests in every format.</summary>
    public const string Patch = "io.k8s.apimachinery.pkg.apis.meta.v1.Patch";

    private readonly CustomSchemaDocuments _custom = new(resources, three);
    private readonly string _prefix = three ? "#/components/schemas/" : "#/definitions/";

    public bool Knows(string name) => schemas.Find(name) is not null || _custom.Knows(name);

    public JsonObject Ref(string name) => new() { ["$ref"] = _prefix + name };

    /// <summary>The schemas of the named types and of all types that they reference, sorted by name.</summary>
    public JsonObject Closure(IEnumerable<string> roots)
    {
        SortedDictionary<string, JsonObject> found = new(StringComparer.Ordinal);
        Queue<string> waiting = new(roots);
        while (waiting.TryDequeue(out string? name))
        {
            if (found.ContainsKey(name))
            {
                continue;
            }

            if (Known(name) is { } known)
            {
                found[name] = known;
            }
            else if (_custom.Find(name, Ref) is { } custom)
            {
                found[name] = custom;
                waiting.Enqueue(CustomSchemaDocuments.ObjectMeta);
                waiting.Enqueue(CustomSchemaDocuments.ListMeta);
            }
            else if (schemas.Find(name) is { } type)
            {
                found[name] = Object(type, waiting);
            }
        }

        return new JsonObject(found.Select(f => KeyValuePair.Create(f.Key, (JsonNode?)f.Value)));
    }

    private JsonObject? Known(string name) => name switch
    {
        Quantity => three
            ? new JsonObject { ["oneOf"] = new JsonArray(new JsonObject { ["type"] = "string" }, new JsonObject { ["type"] = "number" }) }
            : new JsonObject { ["type"] = "string" },
        IntOrString => three
            ? new JsonObject
            {
                ["format"] = "int-or-string",
                ["oneOf"] = new JsonArray(new JsonObject { ["type"] = "integer" }, new JsonObject { ["type"] = "string" }),
            }
            : new JsonObject { ["type"] = "string", ["format"] = "int-or-string" },
        Time or MicroTime => new JsonObject { ["type"] = "string", ["format"] = "date-time" },
        RawExtension or Patch => new JsonObject { ["type"] = "object" },
        Extensions + "JSON" or Extensions + "JSONSchemaPropsOrArray" or Extensions + "JSONSchemaPropsOrBool"
            or Extensions + "JSONSchemaPropsOrStringArray" => new JsonObject { ["description"] = "A JSON value without a fixed type." },
        _ => null,
    };

    private JsonObject Object(TypeSchema type, Queue<string> waiting)
    {
        JsonObject schema = [];
        if (type.Description.Length > 0)
        {
            schema["description"] = type.Description;
        }

        JsonObject properties = [];
        JsonArray required = [];
        foreach (FieldSchema field in type.Fields)
        {
            properties[field.Name] = Field(field, waiting);
            if (field.Required)
            {
                required.Add((JsonNode)field.Name);
            }
        }

        schema["type"] = "object";
        if (required.Count > 0)
        {
            schema["required"] = required;
        }

        if (properties.Count > 0)
        {
            schema["properties"] = properties;
        }

        if (type.Kind is { } kind)
        {
            schema["x-kubernetes-group-version-kind"] = new JsonArray(
                new JsonObject { ["group"] = kind.Group, ["kind"] = kind.Kind, ["version"] = kind.Version });
        }

        if (type.Atomic)
        {
            schema["x-kubernetes-map-type"] = "atomic";
        }

        return schema;
    }

    private JsonObject Field(FieldSchema field, Queue<string> waiting)
    {
        JsonObject shape = Value(field.Value, waiting);
        JsonObject schema = [];
        if (field.Description.Length > 0)
        {
            schema["description"] = field.Description;
        }

        // OpenAPI v3 ignores the siblings of a $ref, so the reference is wrapped in allOf.
        if (three && shape.ContainsKey("$ref"))
        {
            schema["allOf"] = new JsonArray(shape);
        }
        else
        {
            foreach ((string name, JsonNode? value) in shape)
            {
                schema[name] = value?.DeepClone();
            }
        }

        if (field.DefaultJson.Length > 0)
        {
            schema["default"] = JsonNode.Parse(field.DefaultJson);
        }

        if (field.HasListType)
        {
            schema["x-kubernetes-list-type"] = field.ListType switch { ListType.Map => "map", ListType.Set => "set", _ => "atomic" };
        }

        if (field.ListMapKeys.Count > 0)
        {
            schema["x-kubernetes-list-map-keys"] = new JsonArray([.. field.ListMapKeys.Select(k => (JsonNode)k)]);
        }

        if (field.Atomic || field.Granular)
        {
            schema["x-kubernetes-map-type"] = field.Atomic ? "atomic" : "granular";
        }

        if (field.PatchMergeKey.Length > 0)
        {
            schema["x-kubernetes-patch-merge-key"] = field.PatchMergeKey;
        }

        if (field.PatchStrategy.Count > 0)
        {
            schema["x-kubernetes-patch-strategy"] = string.Join(',', field.PatchStrategy);
        }

        return schema;
    }

    private JsonObject Value(ValueSchema value, Queue<string> waiting)
    {
        // An empty marker struct has no named schema to refer to, so it is written inline.
        if (value.Kind == ValueKind.Object && value.Type!.Fields.Count == 0 && schemas.Find(value.Type.Name) is null)
        {
            return new JsonObject { ["type"] = "object" };
        }

        string? name = value.Kind switch
        {
            ValueKind.Object => value.Type!.Name,
            ValueKind.Quantity => Quantity,
            ValueKind.IntOrString => IntOrString,
            ValueKind.Time => Time,
            ValueKind.MicroTime => MicroTime,
            ValueKind.Raw when value.GoName.StartsWith("v1.JSON", StringComparison.Ordinal) => Extensions + value.GoName["v1.".Length..],
            ValueKind.Raw => RawExtension,
            _ => null,
        };
        if (name is not null)
        {
            waiting.Enqueue(name);
            return Ref(name);
        }

        return value.Kind switch
        {
            ValueKind.List => new JsonObject { ["type"] = "array", ["items"] = Value(value.Items!, waiting) },
            ValueKind.Map => new JsonObject { ["type"] = "object", ["additionalProperties"] = Value(value.Items!, waiting) },
            ValueKind.Int32 => new JsonObject { ["type"] = "integer", ["format"] = "int32" },
            ValueKind.Int64 => new JsonObject { ["type"] = "integer", ["format"] = "int64" },
            ValueKind.Double => new JsonObject { ["type"] = "number", ["format"] = "double" },
            ValueKind.Boolean => new JsonObject { ["type"] = "boolean" },
            ValueKind.Bytes => new JsonObject { ["type"] = "string", ["format"] = "byte" },
            _ => new JsonObject { ["type"] = "string" },
        };
    }
}
