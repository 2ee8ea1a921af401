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
    /// <summary>True if the reader is at a zero that the field omits.</summary>
    public static bool IsAt(ref Utf8JsonReader reader, FieldSchema field) => reader.TokenType switch
    {
        JsonTokenType.False => Omits(field),
        JsonTokenType.String => reader.ValueSpan.IsEmpty && Omits(field),
        JsonTokenType.Number => reader.ValueSpan is [(byte)'0'] && Omits(field),
        _ => false,
    };

    /// <summary>True if a valid JSON value has such a zero at any depth.</summary>
    public static bool AreIn(ReadOnlySpan<byte> json, ValueSchema schema) =>
        ZeroSearch.MayFind(json, schema) && LengthWithoutZeros(json, schema) < 0;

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

    /// <returns>The length of the object or array with which the bytes begin; -1 if it has a zero.</returns>
    private static int LengthWithoutZeros(ReadOnlySpan<byte> json, ValueSchema schema)
    {
        RawJson member = new(json);
        while (member.MoveNext())
        {
            ReadOnlySpan<byte> rest = json[member.ValueStart..];
            if (rest[0] is (byte)'{' or (byte)'[')
            {
                if ((schema.Type?.Field(member.Name)?.Value ?? schema.Items) is { } inner and not { Type: null, Items: null })
                {
                    int length = LengthWithoutZeros(rest, inner);
                    if (length < 0)
                    {
                        return -1;
                    }

                    member.EndsAt(member.ValueStart + length);
                }
            }
            else if (member.Value is [(byte)'f', ..] or [(byte)'0'] or [(byte)'"', _] && schema.Type?.Field(member.Name) is { } field
                && Omits(field))
            {
                return -1;
            }
        }

        return member.Start + 1;
    }

    public static bool Omits(FieldSchema field) => field is
    {
        Wire: { ByPointer: false, ZeroShown: false },
        Value.Kind: ValueKind.Text or ValueKind.Bytes or ValueKind.Boolean or ValueKind.Int32 or ValueKind.Int64,
    };
}
