using System.Runtime.Intrinsics;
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
    public static bool IsAt(ref Utf8JsonReader reader, FieldSchema field) => Omits(field) && reader.TokenType switch
    {
        JsonTokenType.False => true,
        JsonTokenType.String => reader.ValueSpan.IsEmpty,
        JsonTokenType.Number => reader.ValueSpan is [(byte)'0'],
        _ => false,
    };

    /// <summary>True if a valid JSON value has such a zero at any depth. Allocates nothing.</summary>
    public static bool AreIn(ReadOnlySpan<byte> json, ValueSchema schema) => MayHaveZero(json) && LengthWithoutZeros(json, schema) < 0;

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

    /// <summary>False if no colon or white space is followed by <c>fa</c>, by two quotes, or by a 0 that ends a value.</summary>
    private static bool MayHaveZero(ReadOnlySpan<byte> json)
    {
        static Vector128<byte> Is(Vector128<byte> block, char wanted) => Vector128.Equals(block, Vector128.Create((byte)wanted));
        static Vector128<byte> IsBlank(Vector128<byte> block) => Vector128.LessThanOrEqual(block, Vector128.Create((byte)' '));

        const int Block = 16, Ahead = 2;
        int last = json.Length - Block - Ahead;
        for (int next = 0; last >= 0 && next < last + Block; next += Block)
        {
            ReadOnlySpan<byte> piece = json.Slice(Math.Min(next, last), Block + Ahead);
            Vector128<byte> a = Vector128.Create(piece), b = Vector128.Create(piece[1..]), c = Vector128.Create(piece[Ahead..]);
            Vector128<byte> zero = (Is(b, 'f') & Is(c, 'a')) | (Is(b, '"') & Is(c, '"'))
                | (Is(b, '0') & (Is(c, ',') | Is(c, '}') | IsBlank(c)));
            if (((Is(a, ':') | IsBlank(a)) & zero) != Vector128<byte>.Zero)
            {
                return true;
            }
        }

        return last < 0;
    }

    private static bool Omits(FieldSchema field) => field is
    {
        Wire: { ByPointer: false, ZeroShown: false },
        Value.Kind: ValueKind.Text or ValueKind.Bytes or ValueKind.Boolean or ValueKind.Int32 or ValueKind.Int64,
    };
}
