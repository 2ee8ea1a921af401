using System.Text;
using System.Text.Json.Nodes;
using Kapell.Cel.Values;
using Kapell.Machinery;
using Kapell.Machinery.Structural;

namespace Kapell.Cel.Types;

/// <summary>Derives types from schemas. Where a schema sets no limit, a value can fill a request of the largest size.</summary>
/// <remarks>Kubernetes: k8s.io/apiserver/pkg/cel/common/schemas.go, cel/limits.go</remarks>
internal static class SchemaTypes
{
    public const long RequestBytes = 3 << 20;
    private const long ContentBytes = RequestBytes - 2;
    private const int TimeTextMax = 32;
    private const int DateText = 12;
    private static readonly StaticType AnyText = new(TypeKind.String) { ElementsMax = ContentBytes, BytesMin = 2 };

    /// <param name="isRoot">True for a resource's schema, which always has apiVersion, kind and the names in metadata.</param>
    /// <returns>Null for a schema that is not exposed to CEL.</returns>
    public static StaticType? Of(StructuralSchema schema, bool isRoot = false) => schema.Type switch
    {
        _ when schema.IsIntOrString => new(TypeKind.Dyn) { ElementsMax = TextBytesMax(schema) ?? ContentBytes },
        "array" when schema.Items is { } items && Of(items) is { } item =>
            new(TypeKind.List, item) { ElementsMax = Limit(schema, "maxItems") ?? (ContentBytes / (item.BytesMin + 1)), BytesMin = 2 },
        "object" when schema.AdditionalProperties is null => ObjectOf(schema, isRoot || schema.IsEmbedded),
        "object" when Of(schema.AdditionalProperties) is { } value => new(TypeKind.Map, StaticType.String, value)
        {
            ElementsMax = Limit(schema, "maxProperties") ?? (ContentBytes / (value.BytesMin + 6)),
            BytesMin = 2,
        },
        "string" => TextOf(schema),
        "boolean" => StaticType.Bool,
        "number" => new(TypeKind.Double),
        "integer" => StaticType.Int,
        _ => null,
    };

    private static long? Limit(StructuralSchema schema, string field) =>
        schema.Json[field].AsLong() is { } limit ? Math.Max(0, limit) : null;

    // maxLength counts characters of up to four bytes.
    private static long? TextBytesMax(StructuralSchema schema) => 4 * Limit(schema, "maxLength");

    private static StaticType ObjectOf(StructuralSchema schema, bool isResource)
    {
        Dictionary<string, StaticType> fields = new(StringComparer.Ordinal);
        long bytes = 2;
        foreach ((string name, StructuralSchema property) in schema.Properties)
        {
            if (Of(property) is { } type)
            {
                fields[JsonValues.Escape(name)] = type;
                bytes += schema.Required.Contains(name) && property.Default is null ? name.Length + type.BytesMin + 4 : 0;
            }
        }

        bool hides = schema.PreservesUnknown || schema.AllowsAnyProperty || schema.IsEmbedded || fields.Count < schema.Properties.Count;
        bool declaresAll = fields.ContainsKey("apiVersion") && fields.ContainsKey("kind")
            && fields.GetValueOrDefault("metadata")?.Fields is { } names && names.ContainsKey("name") && names.ContainsKey("generateName");
        if (isResource && !declaresAll)
        {
            fields["apiVersion"] = fields["kind"] = AnyText;
            fields["metadata"] = new(TypeKind.Object)
            {
                Fields = new Dictionary<string, StaticType> { ["name"] = AnyText, ["generateName"] = AnyText },
                HasHiddenFields = true,
            };
        }

        return new(TypeKind.Object) { Fields = fields, BytesMin = bytes, HasHiddenFields = hides };
    }

    private static StaticType TextOf(StructuralSchema schema) => schema.Json.Text("format") switch
    {
        "byte" => new(TypeKind.Bytes) { ElementsMax = Limit(schema, "maxLength") ?? ContentBytes, BytesMin = 2 },
        "duration" => new(TypeKind.Duration) { ElementsMax = TimeTextMax, BytesMin = 3 },
        "date" => new(TypeKind.Timestamp) { ElementsMax = DateText, BytesMin = DateText },
        "date-time" => new(TypeKind.Timestamp) { ElementsMax = TimeTextMax, BytesMin = 21 },
        _ when TextBytesMax(schema) is { } bytes => new(TypeKind.String) { ElementsMax = bytes, BytesMin = 2 },
        _ when schema.Json["enum"] is JsonArray { Count: > 0 } words =>
            new(TypeKind.String) { ElementsMax = words.Max(static w => Encoding.UTF8.GetByteCount(w.AsText() ?? "")), BytesMin = 2 },
        _ => AnyText,
    };
}
