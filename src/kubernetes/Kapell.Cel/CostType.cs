using Kapell.Cel.Values;
using Kapell.Machinery;
using Kapell.Machinery.Structural;

namespace Kapell.Cel;

/// <summary>
/// A type for cost estimation, with its maximum number of elements in a request of the largest size, and its minimum size in JSON.
/// </summary>
/// <remarks>Kubernetes: k8s.io/apiserver/pkg/cel/common/schemas.go, cel/limits.go</remarks>
internal sealed record CostType(ValueKind Kind)
{
    public const long RequestBytes = 3 << 20;
    private const int TimeTextMax = 32;
    private const int DateText = 12;

    public static readonly CostType Unknown = new(ValueKind.Unknown) { BytesMin = 1 };
    public static readonly CostType Text = new(ValueKind.String) { BytesMin = 2 };
    public static readonly CostType Truth = new(ValueKind.Bool) { BytesMin = 4 };
    public static readonly CostType Int = new(ValueKind.Int) { BytesMin = 1 };
    public static readonly CostType Double = new(ValueKind.Double) { BytesMin = 1 };
    public static readonly CostType Small = new(ValueKind.Small);

    /// <summary>The type of a list's items, a map's values or an optional's content.</summary>
    public CostType? Element { get; init; }

    /// <summary>The types of an object's fields, by their escaped CEL names.</summary>
    public IReadOnlyDictionary<string, CostType>? Fields { get; init; }

    public long ElementsMax { get; init; }

    public long BytesMin { get; init; }

    /// <summary>True for a type whose size always counts as 1.</summary>
    public bool IsScalar => Kind is ValueKind.Bool or ValueKind.Int or ValueKind.Uint or ValueKind.Double or ValueKind.Duration
        or ValueKind.Timestamp
        || (Kind == ValueKind.Optional && Element?.IsScalar == true);

    public static CostType ListOf(CostType element, long itemsMax = 0) =>
        new(ValueKind.List) { Element = element, ElementsMax = itemsMax, BytesMin = 2 };

    public static CostType MapOf(CostType element, long entriesMax = 0) =>
        new(ValueKind.Map) { Element = element, ElementsMax = entriesMax, BytesMin = 2 };

    public static CostType OptionalOf(CostType element) => new(ValueKind.Optional) { Element = element };

    /// <returns>Null for a schema that is not exposed to CEL.</returns>
    public static CostType? Of(StructuralSchema schema)
    {
        if (schema.IsIntOrString)
        {
            return Unknown with { ElementsMax = schema.Json["maxLength"].AsLong() is { } length ? 4 * Math.Max(0, length)
                : RequestBytes - 2 };
        }

        return schema.Type switch
        {
            "array" => schema.Items is { } items && Child(items) is { } item
                ? ListOf(item, Limit(schema, "maxItems") ?? ((RequestBytes - 2) / (item.BytesMin + 1))) : null,
            "object" when schema.AdditionalProperties is { } values => Child(values) is { } value
                ? MapOf(value, Limit(schema, "maxProperties") ?? ((RequestBytes - 2) / (value.BytesMin + 6))) : null,
            "object" => ObjectOf(schema),
            "string" => TextOf(schema),
            "boolean" => Truth,
            "number" => Double,
            "integer" => Int,
            _ => null,
        };
    }

    private static CostType? Child(StructuralSchema schema) => Of(schema.IsEmbedded ? schema.AsObject() : schema);

    private static long? Limit(StructuralSchema schema, string field) =>
        schema.Json[field].AsLong() is { } limit ? Math.Max(0, limit) : null;

    private static CostType ObjectOf(StructuralSchema schema)
    {
        Dictionary<string, CostType> fields = new(StringComparer.Ordinal);
        long bytes = 2;
        foreach ((string name, StructuralSchema property) in schema.Properties)
        {
            if (Child(property) is { } type)
            {
                fields[JsonValues.Escape(name)] = type;
                bytes += schema.Required.Contains(name) && property.Default is null ? name.Length + type.BytesMin + 4 : 0;
            }
        }

        return new(ValueKind.Object) { Fields = fields, BytesMin = bytes };
    }

    private static CostType TextOf(StructuralSchema schema) => schema.Json.Text("format") switch
    {
        "byte" => new(ValueKind.Bytes) { ElementsMax = Limit(schema, "maxLength") ?? (RequestBytes - 2), BytesMin = 2 },
        "duration" => new(ValueKind.Duration) { ElementsMax = TimeTextMax, BytesMin = 3 },
        "date" => new(ValueKind.Timestamp) { ElementsMax = DateText, BytesMin = DateText },
        "date-time" => new(ValueKind.Timestamp) { ElementsMax = TimeTextMax, BytesMin = 21 },
        // maxLength counts characters of up to four bytes.
        _ => Text with
        {
            ElementsMax = Limit(schema, "maxLength") is { } length ? 4 * length
                : schema.Json["enum"] is System.Text.Json.Nodes.JsonArray { Count: > 0 } words
                ? words.Max(static w => System.Text.Encoding.UTF8.GetByteCount(w.AsText() ?? ""))
                : RequestBytes - 2,
        },
    };
}
