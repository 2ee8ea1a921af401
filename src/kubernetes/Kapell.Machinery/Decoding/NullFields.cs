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
    /// <returns>True if a null was set.</returns>
    public static bool Add(JsonObject value, TypeSchema type)
    {
        // Pod templates are hashed and compared, also by earlier releases, so a change could roll them out. Definitions are large.
        if (type.GoName is "PodSpec" or "CustomResourceDefinitionSpec")
        {
            return false;
        }

        bool added = false;
        foreach (FieldSchema field in type.AlwaysWritten)
        {
            bool isNullable = field.Value.Kind == ValueKind.List || field.Wire is { ByPointer: true };
            if (isNullable && value[field.Name] is null or JsonArray { Count: 0 })
            {
                value[field.Name] = null;
                added = true;
            }
        }

        foreach ((string name, JsonNode? child) in value)
        {
            if (child is not JsonValue && name is not ("metadata" or "status") && type.Field(name) is { } field)
            {
                added |= AddBelow(child, field.Value);
            }
        }

        return added;
    }

    private static bool AddBelow(JsonNode? value, ValueSchema schema)
    {
        bool added = false;
        if (value is JsonObject fields && schema is { Kind: ValueKind.Object, Type: { } type })
        {
            added = Add(fields, type);
        }
        else if (value is JsonArray list && schema.Items is { Kind: ValueKind.Object } items)
        {
            foreach (JsonNode? item in list)
            {
                added |= AddBelow(item, items);
            }
        }

        return added;
    }
}
