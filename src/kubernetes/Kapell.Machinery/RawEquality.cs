using System.Buffers.Text;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace Kapell.Machinery;

/// <summary>Compares valid JSON with a node as <see cref="JsonNode.DeepEquals"/> would, but builds no tree of the JSON.</summary>
internal static class RawEquality
{
    /// <param name="json">Exactly one value, without duplicate names.</param>
    public static bool AreEqual(ReadOnlySpan<byte> json, JsonNode? node) =>
        node is JsonObject or JsonArray ? AreEqualContainers(json, node, out _) : AreEqualScalars(json, node?.AsValue());

    private static bool AreEqualContainers(ReadOnlySpan<byte> json, JsonNode node, out int length)
    {
        RawJson cursor = new(json);
        bool areEqual = node is JsonObject fields
            ? json[0] == '{' && HaveEqualFields(json, ref cursor, fields)
            : json[0] == '[' && HaveEqualItems(json, ref cursor, node.AsArray());
        length = cursor.Start + 1;
        return areEqual;
    }

    private static bool HaveEqualFields(ReadOnlySpan<byte> json, ref RawJson member, JsonObject fields)
    {
        int count = 0;
        for (; member.MoveNext(); count++)
        {
            // Both sides usually have the same order, which saves a string for the lookup.
            bool isInOrder = count < fields.Count && Ascii.Equals(member.Name, fields.GetAt(count).Key);
            int position = isInOrder ? count : fields.IndexOf(Encoding.UTF8.GetString(member.Name));
            if (position < 0 || !IsAt(json, ref member, fields.GetAt(position).Value))
            {
                return false;
            }
        }

        return count == fields.Count;
    }

    private static bool HaveEqualItems(ReadOnlySpan<byte> json, ref RawJson item, JsonArray items)
    {
        int count = 0;
        for (; item.MoveNext(); count++)
        {
            if (count == items.Count || !IsAt(json, ref item, items[count]))
            {
                return false;
            }
        }

        return count == items.Count;
    }

    /// <summary>True if the cursor's value equals the node. The cursor learns where the value ends, so each byte is read once.</summary>
    private static bool IsAt(ReadOnlySpan<byte> json, ref RawJson cursor, JsonNode? node)
    {
        if (node is not (JsonObject or JsonArray))
        {
            return AreEqualScalars(cursor.Value, node?.AsValue());
        }

        bool areEqual = AreEqualContainers(json[cursor.ValueStart..], node, out int length);
        cursor.EndsAt(cursor.ValueStart + length);
        return areEqual;
    }

    private static bool AreEqualScalars(ReadOnlySpan<byte> json, JsonValue? value)
    {
        if (value is null)
        {
            return json[0] == 'n';
        }

        if (value.TryGetValue(out JsonElement parsed) && json.SequenceEqual(JsonMarshal.GetRawUtf8Value(parsed)))
        {
            return true;
        }

        if (json[0] == '"' && value.TryGetValue(out string? text))
        {
            bool isPlain = Ascii.IsValid(json) && !json.Contains((byte)'\\');
            return isPlain ? Ascii.Equals(json[1..^1], text) : RawJson.Text(json) == text;
        }

        if (value.TryGetValue(out bool flag))
        {
            return json[0] == (flag ? 't' : 'f');
        }

        if (value.TryGetValue(out long number) && Utf8Parser.TryParse(json, out long written, out int length) && length == json.Length)
        {
            return number == written;
        }

        if (EncodedNode.BytesOf(value).Span is { IsEmpty: false } encoded)
        {
            return json.SequenceEqual(encoded) || AreEqual(json, value.DeepClone());
        }

        return JsonNode.DeepEquals(JsonNode.Parse(json, documentOptions: new() { MaxDepth = JsonDepth.Inner }), value);
    }
}
