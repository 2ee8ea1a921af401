using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Decoding;

/// <summary>
/// Adds the nulls that Go writes for an unset list or pointer without omitempty, such as a Role's <c>"rules": null</c>. Tools that compare
/// a manifest with the server's answer tell null from absent.
/// </summary>
internal static class NullFields
{
    /// <summary>Changes an object that is about to be stored. Metadata and status stay as they are.</summary>
    public static void Add(JsonObject value, TypeSchema type)
    {
        // Pod templates are hashed and compared, also by earlier releases, so a change could roll them out. Definitions are large.
        if (type.GoName is "PodSpec" or "CustomResourceDefinitionSpec")
        {
            return;
        }

        foreach (FieldSchema field in type.AlwaysWritten)
        {
            bool isNullable = field.Value.Kind == ValueKind.List || field.Wire is { ByPointer: true };
            if (isNullable && value[field.Name] is null or JsonArray { Count: 0 })
            {
                value[field.Name] = null;
            }
        }

        foreach ((string name, JsonNode? child) in value)
        {
            if (child is not JsonValue && name is not ("metadata" or "status") && type.Field(name) is { } field)
            {
                AddBelow(child, field.Value);
            }
        }
    }

    private static void AddBelow(JsonNode? value, ValueSchema schema)
    {
        if (value is JsonObject fields && schema is { Kind: ValueKind.Object, Type: { } type })
        {
            Add(fields, type);
        }
        else if (value is JsonArray list && schema.Items is { Kind: ValueKind.Object } items)
        {
            foreach (JsonNode? item in list)
            {
                AddBelow(item, items);
            }
        }
    }
}
