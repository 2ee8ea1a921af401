using System.Text.Json.Nodes;
using System.Text.RegularExpressions;

namespace Kapell.Machinery.Structural;

/// <summary>
/// The immutable schema of a custom resource or of a value in it, as its CRD declares it (JSONSchemaProps). Subschemas in <c>allOf</c>,
/// <c>anyOf</c>, <c>oneOf</c> and <c>not</c> only add constraints.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class StructuralSchema
{
    private static readonly Dictionary<string, StructuralSchema> NoProperties = [];
    private readonly Lazy<Regex>? _pattern;

    private StructuralSchema(JsonObject json)
    {
        Json = json;
        Type = json.Text("type");
        Nullable = json.Bool("nullable");
        Default = json["default"];
        Properties = json["properties"] is JsonObject properties
            ? properties.Where(p => p.Value is JsonObject).ToDictionary(p => p.Key, p => new StructuralSchema((JsonObject)p.Value!),
                StringComparer.Ordinal)
            : NoProperties;
        Items = json["items"] is JsonObject items ? new StructuralSchema(items) : null;
        AdditionalProperties = json["additionalProperties"] is JsonObject additional ? new StructuralSchema(additional) : null;
        AllowsAnyProperty = json["additionalProperties"].AsBool() == true;
        PreservesUnknown = json.Bool("x-kubernetes-preserve-unknown-fields");
        IsEmbedded = json.Bool("x-kubernetes-embedded-resource");
        HasEmbedded = IsEmbedded || Properties.Values.Append(Items).Append(AdditionalProperties).Any(static s => s?.HasEmbedded == true);
        IsIntOrString = json.Bool("x-kubernetes-int-or-string");
        ListType = json.Text("x-kubernetes-list-type");
        HasUniqueLists = ListType is "set" or "map"
            || Properties.Values.Append(Items).Append(AdditionalProperties).Any(static s => s?.HasUniqueLists == true);
        ListMapKeys = Texts(json["x-kubernetes-list-map-keys"]);
        MapType = json.Text("x-kubernetes-map-type");
        Required = Texts(json["required"]);
        AllOf = Schemas(json["allOf"]);
        AnyOf = Schemas(json["anyOf"]);
        OneOf = Schemas(json["oneOf"]);
        Not = json["not"] is JsonObject not ? new StructuralSchema(not) : null;
        _pattern = json.Text("pattern") is { Length: > 0 } pattern ? CompileLater(pattern) : null;
    }

    /// <summary>The schema as declared, for OpenAPI documents and for keywords that have no property here.</summary>
    public JsonObject Json { get; }

    /// <summary>The <c>type</c> keyword, such as <c>object</c>; empty if absent.</summary>
    public string Type { get; }

    /// <summary>True if the value may be null.</summary>
    public bool Nullable { get; }

    /// <summary>The default value; null if absent.</summary>
    public JsonNode? Default { get; }

    /// <summary>The schemas of an object's declared properties, by name.</summary>
    public IReadOnlyDictionary<string, StructuralSchema> Properties { get; }

    /// <summary>The schema of an array's items; null if absent.</summary>
    public StructuralSchema? Items { get; }

    /// <summary>The schema of a map's values; null if absent.</summary>
    public StructuralSchema? AdditionalProperties { get; }

    /// <summary>True if <c>additionalProperties</c> is the boolean true.</summary>
    public bool AllowsAnyProperty { get; }

    /// <summary>True if undeclared fields are kept instead of pruned (<c>x-kubernetes-preserve-unknown-fields</c>).</summary>
    public bool PreservesUnknown { get; }

    /// <summary>True if the value is a complete Kubernetes object (<c>x-kubernetes-embedded-resource</c>).</summary>
    public bool IsEmbedded { get; }

    /// <summary>True if <see cref="IsEmbedded"/> holds here or at any depth below.</summary>
    internal bool HasEmbedded { get; }

    /// <summary>True if the value may be an integer or a string (<c>x-kubernetes-int-or-string</c>).</summary>
    public bool IsIntOrString { get; }

    /// <summary>The <c>x-kubernetes-list-type</c>: <c>set</c>, <c>map</c>, <c>atomic</c> or empty.</summary>
    public string ListType { get; }

    /// <summary>True if there is a list of type set or map here or at any depth below.</summary>
    internal bool HasUniqueLists { get; }

    /// <summary>The fields that identify an item in a list of type map (<c>x-kubernetes-list-map-keys</c>).</summary>
    public IReadOnlyList<string> ListMapKeys { get; }

    /// <summary>The <c>x-kubernetes-map-type</c>: <c>granular</c>, <c>atomic</c> or empty.</summary>
    public string MapType { get; }

    /// <summary>The names of the required properties.</summary>
    public IReadOnlyList<string> Required { get; }

    /// <summary>The subschemas that the value must all satisfy.</summary>
    public IReadOnlyList<StructuralSchema> AllOf { get; }

    /// <summary>The subschemas of which the value must satisfy at least one.</summary>
    public IReadOnlyList<StructuralSchema> AnyOf { get; }

    /// <summary>The subschemas of which the value must satisfy exactly one.</summary>
    public IReadOnlyList<StructuralSchema> OneOf { get; }

    /// <summary>The subschema that the value must not satisfy; null if absent.</summary>
    public StructuralSchema? Not { get; }

    /// <summary>The compiled <c>pattern</c> of a string; null if absent.</summary>
    /// <exception cref="ArgumentException">The pattern is invalid; CRD validation reports this.</exception>
    public Regex? Pattern => _pattern?.Value;

    /// <summary>Reads a schema from a copy of the JSON, so that the caller may modify the original.</summary>
    public static StructuralSchema Read(JsonObject json) => new((JsonObject)json.DeepClone());

    /// <summary>
    /// Returns this schema plus the fields that CEL rules may read on any Kubernetes object: apiVersion, kind, metadata.name and
    /// metadata.generateName.
    /// </summary>
    /// <remarks>Kubernetes: k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel/model WithTypeAndObjectMeta</remarks>
    public StructuralSchema AsObject()
    {
        static JsonObject Text() => new() { ["type"] = "string" };
        JsonObject json = (JsonObject)Json.DeepClone();
        if (json["properties"] is not JsonObject properties)
        {
            json["properties"] = properties = [];
        }

        (properties["apiVersion"], properties["kind"]) = (Text(), Text());
        properties["metadata"] = new JsonObject { ["type"] = "object",
            ["properties"] = new JsonObject { ["name"] = Text(), ["generateName"] = Text() } };
        return new StructuralSchema(json);
    }

    /// <summary>Returns the schema of a declared property, otherwise that of additionalProperties; null if there is neither.</summary>
    public StructuralSchema? Property(string name) => Properties.GetValueOrDefault(name) ?? AdditionalProperties;

    private static Lazy<Regex> CompileLater(string pattern) => new(() => GoRegex.CompileStored(pattern));

    private static string[] Texts(JsonNode? node) => node is JsonArray list ? [.. list.Select(n => n.AsText()).OfType<string>()] : [];

    private static StructuralSchema[] Schemas(JsonNode? node) =>
        node is JsonArray list ? [.. list.OfType<JsonObject>().Select(s => new StructuralSchema(s))] : [];
}
