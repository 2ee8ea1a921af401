using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Kapell.Machinery;

/// <summary>
/// A leaf of a tree that stands for encoded JSON, which is written by one copy. Code cannot look into the leaf, but its
/// <see cref="JsonNode.DeepClone"/> is an ordinary tree. No public method returns such a leaf.
/// </summary>
internal sealed class EncodedNode
{
    private static readonly JsonTypeInfo<EncodedNode> Contract = JsonMetadataServices.CreateValueInfo<EncodedNode>(
        new JsonSerializerOptions { TypeInfoResolver = JsonTypeInfoResolver.Combine(), MaxDepth = JsonDepth.Inner }, new Converter());

    private readonly ReadOnlyMemory<byte> _json;

    private EncodedNode(ReadOnlyMemory<byte> json) => _json = json;

    /// <param name="json">Valid JSON that never changes.</param>
    public static JsonNode Of(ReadOnlyMemory<byte> json) => JsonValue.Create(new EncodedNode(json), Contract)!;

    /// <summary>Returns the JSON of such a leaf; empty for any other node.</summary>
    public static ReadOnlyMemory<byte> BytesOf(JsonNode? node) =>
        node is JsonValue value && value.TryGetValue(out EncodedNode? leaf) ? leaf._json : default;

    /// <summary>Begins an edit: returns a valid JSON object with each field as such a leaf. Read the fields through a view.</summary>
    public static JsonObject Open(ReadOnlyMemory<byte> json)
    {
        JsonObject fields = [];
        for (RawJson member = new(json.Span); member.MoveNext();)
        {
            fields[Encoding.UTF8.GetString(member.Name)] = Of(json[member.ValueStart..member.End]);
        }

        return fields;
    }

    /// <summary>Opens a field of an opened object in its place. A field that is absent or no object becomes an empty object.</summary>
    public static JsonObject Open(JsonObject owner, string name)
    {
        if (BytesOf(owner[name]) is { Span: [(byte)'{', ..] } json)
        {
            owner[name] = Open(json);
        }

        return owner.ObjectOrNew(name);
    }

    private sealed class Converter : JsonConverter<EncodedNode>
    {
        public override EncodedNode Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            throw new NotSupportedException("an encoded node is only written");

        public override void Write(Utf8JsonWriter writer, EncodedNode value, JsonSerializerOptions options) =>
            writer.WriteRawValue(value._json.Span, skipInputValidation: true);
    }
}
