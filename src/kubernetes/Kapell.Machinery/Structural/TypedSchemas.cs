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
    public static TypeSchema Of(string name, GroupVersionKind kind, StructuralSchema schema, TypeSchema metadata) =>
        new(name, schema.Json.Text("description"), atomic: false, kind, Fields(name, schema, metadata, isRoot: true)) { IsCustom = true };

    private static FieldSchema[] Fields(string owner, StructuralSchema schema, TypeSchema metadata, bool isRoot = false)
    {
        FieldSchema[] standard = !isRoot && !schema.IsEmbedded ? [] :
        [
            new() { Name = "apiVersion", Value = Text }, new() { Name = "kind", Value = Text },
            new() { Name = "metadata", Value = metadata.OpenValue, AlwaysThere = isRoot },
        ];
        IEnumerable<FieldSchema> declared = schema.Properties.Where(p => !standard.Any(s => s.Name == p.Key))
            .Select(p => Field(owner + "." + p.Key, p.Key, p.Value, metadata));
        return [.. standard.Concat(declared).OrderBy(f => f.Name, StringComparer.Ordinal)];
    }

    private static FieldSchema Field(string path, string name, StructuralSchema schema, TypeSchema metadata)
    {
        ListType list = schema.ListType switch { "set" => ListType.Set, "map" => ListType.Map, _ => ListType.Atomic };
        return new FieldSchema
        {
            Name = name, Value = Value(path, schema, metadata), Description = schema.Json.Text("description"), ListType = list,
            HasListType = schema.ListType.Length > 0, Nullable = schema.Nullable,
            ListMapKeys = schema.ListMapKeys, Atomic = schema.MapType == "atomic", DefaultJson = schema.Default?.ToJsonString() ?? "",
        };
    }

    private static ValueSchema Value(string name, StructuralSchema schema, TypeSchema metadata)
    {
        if (schema.IsIntOrString)
        {
            return new ValueSchema(ValueKind.IntOrString, null, null, "intstr.IntOrString");
        }

        switch (schema.Type)
        {
            case "object" when schema.AdditionalProperties is { } values:
                FieldSchema entry = Field(name, "", values, metadata);
                return new ValueSchema(ValueKind.Map, entry.Value, null, "map[string]") { Entry = entry };
            case "object" or "":
                return new TypeSchema(name, "", schema.MapType == "atomic", null, Fields(name, schema, metadata))
                {
                    IsCustom = true, IsFreeForm = schema.Properties.Count == 0 || schema.PreservesUnknown,
                }.OpenValue;
            case "array" when schema.Items is { } items:
                return new ValueSchema(ValueKind.List, Value(name, items, metadata), null, "[]");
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
