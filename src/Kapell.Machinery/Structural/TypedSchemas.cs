using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Structural;

/// <summary>Converts a custom resource's structural schema to the <see cref="TypeSchema"/> that server-side apply uses.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class TypedSchemas
{
    private static readonly ValueSchema Text = new(ValueKind.Text, null, null, "string");

    /// <summary>Builds the type of a custom resource, including apiVersion, kind and metadata.</summary>
    /// <param name="name">The type's name in OpenAPI documents: <c>com.example.stable.v1.CronTab</c>.</param>
    /// <param name="metadata">The type of every object's metadata.</param>
    public static TypeSchema Of(string name, GroupVersionKind kind, StructuralSchema schema, TypeSchema metadata)
    {
        List<FieldSchema> fields =
        [
            new() { Name = "apiVersion", Value = Text }, new() { Name = "kind", Value = Text },
            new() { Name = "metadata", Value = metadata.OpenValue, AlwaysThere = true },
            .. schema.Properties.Where(p => p.Key is not ("apiVersion" or "kind" or "metadata")).Select(p => Field(name, p.Key, p.Value)),
        ];
        return new TypeSchema(name, schema.Json.Text("description"), atomic: false, kind,
            [.. fields.OrderBy(f => f.Name, StringComparer.Ordinal)]);
    }

    private static FieldSchema Field(string owner, string name, StructuralSchema schema)
    {
        ListType list = schema.ListType switch { "set" => ListType.Set, "map" => ListType.Map, _ => ListType.Atomic };
        return new FieldSchema
        {
            Name = name, Value = Value(owner + "." + name, schema), Description = schema.Json.Text("description"), ListType = list,
            HasListType = schema.ListType.Length > 0,
            ListMapKeys = schema.ListMapKeys, Atomic = schema.MapType == "atomic", DefaultJson = schema.Default?.ToJsonString() ?? "",
        };
    }

    private static ValueSchema Value(string name, StructuralSchema schema)
    {
        if (schema.IsIntOrString)
        {
            return new ValueSchema(ValueKind.IntOrString, null, null, "intstr.IntOrString");
        }

        switch (schema.Type)
        {
            case "object" when schema.AdditionalProperties is { } items:
                return new ValueSchema(ValueKind.Map, Value(name, items), null, "map[string]");
            case "object" when schema.Properties.Count > 0 && !schema.PreservesUnknown:
                TypeSchema type = new(name, "", schema.MapType == "atomic", null,
                    [.. schema.Properties.Select(p => Field(name, p.Key, p.Value)).OrderBy(f => f.Name, StringComparer.Ordinal)]);
                return type.OpenValue;
            case "array" when schema.Items is { } items:
                return new ValueSchema(ValueKind.List, Value(name, items), null, "[]");
            case "string":
                return Text;
            case "integer":
                return new ValueSchema(ValueKind.Int64, null, null, "int64");
            case "number":
                return new ValueSchema(ValueKind.Double, null, null, "float64");
            case "boolean":
                return new ValueSchema(ValueKind.Boolean, null, null, "bool");
            default:
                return ValueSchema.AnyJson;
        }
    }
}
