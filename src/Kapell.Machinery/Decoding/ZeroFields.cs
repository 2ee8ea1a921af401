using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Decoding;

/// <summary>
/// Finds and drops the zeros that Go's omitempty leaves out, such as <c>hostNetwork: false</c>. A Go client writes an object back without
/// them, and that must not count as a change.
/// </summary>
internal static class ZeroFields
{
    private const int NameMax = 128; // longer than any field's name

    /// <summary>True if the reader is at a zero that the field omits.</summary>
    public static bool IsAt(ref Utf8JsonReader reader, FieldSchema field) => Omits(field) && reader.TokenType switch
    {
        JsonTokenType.False => true,
        JsonTokenType.String => reader.ValueSpan.IsEmpty,
        JsonTokenType.Number => reader.ValueSpan is [(byte)'0'],
        _ => false,
    };

    /// <summary>True if the object has such a zero at any depth. Allocates nothing.</summary>
    public static bool AreIn(ReadOnlySpan<byte> json, TypeSchema type)
    {
        Utf8JsonReader reader = new(json, new JsonReaderOptions { MaxDepth = JsonDepth.Inner });
        return reader.Read() && AreIn(ref reader, type.OpenValue, stackalloc char[NameMax]);
    }

    /// <returns>True if a field was dropped.</returns>
    public static bool Drop(JsonNode? node, ValueSchema schema)
    {
        bool dropped = false;
        if (node is JsonObject fields && schema.Type is { } type)
        {
            for (int i = fields.Count - 1; i >= 0; i--)
            {
                (string name, JsonNode? value) = fields.GetAt(i);
                if (type.Field(name) is not { } field)
                {
                    continue;
                }

                dropped |= Omits(field) && (value.AsText() == "" || value.AsBool() == false || value.AsLong() == 0)
                    ? fields.Remove(name) : Drop(value, field.Value);
            }
        }
        else if (schema.Items is { } items)
        {
            foreach (JsonNode? item in node as JsonArray ?? (node as JsonObject)?.Select(static p => p.Value) ?? [])
            {
                dropped |= Drop(item, items);
            }
        }

        return dropped;
    }

    private static bool Omits(FieldSchema field) => field is
    {
        Wire: { ByPointer: false, ZeroShown: false },
        Value.Kind: ValueKind.Text or ValueKind.Bytes or ValueKind.Boolean or ValueKind.Int32 or ValueKind.Int64,
    };

    /// <summary>Reads to the end of the value at the reader's position, or to its first zero.</summary>
    private static bool AreIn(ref Utf8JsonReader reader, ValueSchema? schema, scoped Span<char> name)
    {
        TypeSchema? type = reader.TokenType == JsonTokenType.StartObject ? schema?.Type : null;
        if (reader.TokenType is not (JsonTokenType.StartObject or JsonTokenType.StartArray) || (type is null && schema?.Items is null))
        {
            reader.Skip();
            return false;
        }

        while (reader.Read() && reader.TokenType is not (JsonTokenType.EndObject or JsonTokenType.EndArray))
        {
            FieldSchema? field = null;
            if (reader.TokenType == JsonTokenType.PropertyName)
            {
                field = reader.ValueSpan.Length <= NameMax ? type?.Field(name[..reader.CopyString(name)]) : null;
                reader.Read();
            }

            if ((field is not null && IsAt(ref reader, field)) || AreIn(ref reader, field?.Value ?? schema!.Items, name))
            {
                return true;
            }
        }

        return false;
    }
}
