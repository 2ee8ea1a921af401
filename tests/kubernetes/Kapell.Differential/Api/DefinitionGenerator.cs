using System.Text.Json.Nodes;
using Kapell.Differential.Harness;

namespace Kapell.Differential.Api;

/// <summary>Generates CustomResourceDefinitions. Their few fields make the writes of a case meet.</summary>
internal sealed class DefinitionGenerator(Random random)
{
    public const string Collection = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    private const string KeepsUnknown = "x-kubernetes-preserve-unknown-fields";
    private const string ListType = "x-kubernetes-list-type";

    /// <summary>Returns the definition of the cluster-scoped kind Thing.</summary>
    public static JsonObject Definition(string group, JsonObject properties, JsonObject subresources) => new()
    {
        ["metadata"] = new JsonObject { ["name"] = "things." + group },
        ["spec"] = new JsonObject
        {
            ["group"] = group,
            ["scope"] = "Cluster",
            ["names"] = new JsonObject { ["plural"] = "things", ["kind"] = "Thing" },
            ["versions"] = new JsonArray(new JsonObject
            {
                ["name"] = "v1",
                ["served"] = true,
                ["storage"] = true,
                ["subresources"] = subresources,
                ["schema"] = new JsonObject { ["openAPIV3Schema"] = Typed("object", "properties", properties) },
            }),
        },
    };

    public static JsonObject Sample(string group) =>
        new() { ["apiVersion"] = group + "/v1", ["kind"] = "Thing", ["metadata"] = new JsonObject { ["name"] = "a" } };

    public static JsonObject Typed(string type, string keyword, JsonNode value) => new() { ["type"] = type, [keyword] = value };

    public JsonObject Next(string group)
    {
        JsonObject spec = new() { ["a"] = Container(1), ["b"] = Field(1) };
        JsonObject subresources = [];
        if (random.OneIn(2))
        {
            subresources["status"] = new JsonObject();
        }

        if (random.OneIn(3))
        {
            subresources["scale"] = new JsonObject { ["specReplicasPath"] = ".spec.count", ["statusReplicasPath"] = ".status.count" };
            spec["count"] = Typed("integer", "default", 1);
        }

        return Definition(group, new JsonObject { ["spec"] = Typed("object", "properties", spec), ["status"] = Struct(2) }, subresources);
    }

    private JsonObject Field(int depth)
    {
        JsonObject schema = depth > 2 || random.OneIn(2) ? Scalar() : Container(depth);
        if (random.OneIn(5))
        {
            schema["nullable"] = true;
        }

        if (random.OneIn(6))
        {
            schema["default"] = new ValueGenerator(random).Of(new Schema(schema, []));
        }

        return schema;
    }

    private JsonObject Scalar() => random.Pick(
        new JsonObject { ["type"] = "boolean" },
        new JsonObject { ["x-kubernetes-int-or-string"] = true },
        Typed("string", random.Pick("minLength", "maxLength"), 1),
        Typed("string", "enum", new JsonArray("a", "b")),
        Typed("string", "pattern", "^[a-z]"),
        Typed("integer", random.Pick("minimum", "maximum", "multipleOf"), 2),
        Typed("integer", "x-kubernetes-validations",
            new JsonArray(new JsonObject { ["rule"] = random.Pick("self < 3", "self >= oldSelf") })),
        Typed("number", "not", new JsonObject { ["maximum"] = 0 }));

    private JsonObject Container(int depth) => random.Next(10) switch
    {
        0 => new JsonObject { [KeepsUnknown] = true },
        1 => MaybeAtomic(Typed("object", KeepsUnknown, true)),
        2 => new JsonObject { ["type"] = "object", [KeepsUnknown] = true, ["x-kubernetes-embedded-resource"] = true },
        3 => MaybeAtomic(Typed("object", "additionalProperties", Field(depth + 1))),
        4 => new JsonObject { ["type"] = "array", ["items"] = Field(depth + 1), [random.Pick("minItems", "maxItems")] = 1 },
        5 => new JsonObject { ["type"] = "array", ["items"] = Scalar(), [ListType] = "set" },
        6 or 7 => KeyedList(depth),
        _ => MaybeAtomic(Struct(depth)),
    };

    private JsonObject Struct(int depth)
    {
        static JsonObject Requires(string name) => new() { ["required"] = new JsonArray(name) };

        JsonObject schema = Typed("object", "properties", new JsonObject { ["a"] = Field(depth + 1), ["b"] = Field(depth + 1) });
        if (random.OneIn(4))
        {
            schema[KeepsUnknown] = true;
        }

        if (random.OneIn(5))
        {
            schema[random.Pick("oneOf", "anyOf")] = new JsonArray(Requires("a"), Requires("b"));
        }

        return schema;
    }

    private JsonObject KeyedList(int depth)
    {
        JsonObject item = Struct(depth);
        item["properties"]!["name"] = new JsonObject { ["type"] = "string" };
        item["properties"]!["port"] = Typed("integer", "default", 1);
        item["required"] = new JsonArray("name");
        JsonArray keys = random.OneIn(2) ? ["name"] : ["name", "port"];
        return new JsonObject { ["type"] = "array", ["items"] = item, [ListType] = "map", ["x-kubernetes-list-map-keys"] = keys };
    }

    private JsonObject MaybeAtomic(JsonObject schema)
    {
        schema["x-kubernetes-map-type"] = random.OneIn(4) ? "atomic" : "granular";
        return schema;
    }
}
