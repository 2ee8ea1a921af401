using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Apply;

/// <summary>
/// The fields that the creator of a built-in object owns, computed once for each recent outline. An outline is the object without the
/// strings that cannot affect ownership, so the pods of one template have the same. Safe for concurrent use.
/// </summary>
internal static class CreatedFields
{
    private const int RecentMax = 128, OutlineBytesMax = 8 << 10;
    private static readonly Known?[] Recent = new Known?[RecentMax]; // by hash; a collision replaces the entry

    /// <returns>Null if the creator owns nothing, or the object cannot be tracked.</returns>
    public static FieldsText? Of(JsonObject created, TypeSchema schema, FieldFilter filter)
    {
        byte[] outline = JsonBytes.Of<JsonNode?>(created, WriteOutline);
        if (outline.Length > OutlineBytesMax)
        {
            return Compute(created, schema, filter);
        }

        HashCode hash = default;
        hash.AddBytes(outline);
        ref Known? slot = ref Recent[(uint)hash.ToHashCode() % RecentMax];
        if (slot is { } known && known.Schema == schema && known.Filter == filter && known.Outline.AsSpan().SequenceEqual(outline))
        {
            return known.Fields;
        }

        FieldsText? fields = Compute(created, schema, filter);
        slot = new Known(schema, filter, outline, fields);
        return fields;
    }

    private static FieldsText? Compute(JsonObject created, TypeSchema schema, FieldFilter filter)
    {
        Comparison comparison = new([], created, new TypedPlace(schema.OpenValue, null), filter);
        FieldSet owned = comparison.Changed.Difference(ManagedFields.Stripped);
        return comparison.HasKeylessItem || owned.IsEmpty ? null : FieldsText.Of(owned.ToJson());
    }

    /// <summary>
    /// Writes a value with a dash instead of most strings. Lists are kept, because their strings may be keys of items. Zeros are kept,
    /// because a field that Go always writes has no owner while it is zero.
    /// </summary>
    private static void WriteOutline(JsonNode? node, Utf8JsonWriter writer)
    {
        if (node is JsonObject fields)
        {
            writer.WriteStartObject();
            foreach ((string name, JsonNode? value) in fields)
            {
                writer.WritePropertyName(name);
                WriteOutline(value, writer);
            }

            writer.WriteEndObject();
        }
        else if (node is null)
        {
            writer.WriteNullValue();
        }
        else if (node.AsText() is null or "" or "0")
        {
            node.WriteTo(writer);
        }
        else
        {
            writer.WriteStringValue("-"u8);
        }
    }

    private sealed record Known(TypeSchema Schema, FieldFilter Filter, byte[] Outline, FieldsText? Fields);
}
