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

    private readonly byte[] _json;

    private EncodedNode(byte[] json) => _json = json;

    /// <param name="json">Valid JSON that never changes, as <see cref="JsonBytes"/> writes it.</param>
    public static JsonNode Of(byte[] json) => JsonValue.Create(new EncodedNode(json), Contract)!;

    /// <summary>Returns the JSON of such a leaf; null for any other node.</summary>
    public static byte[]? BytesOf(JsonNode? node) =>
        node is JsonValue value && value.TryGetValue(out EncodedNode? leaf) ? leaf._json : null;

    private sealed class Converter : JsonConverter<EncodedNode>
    {
        public override EncodedNode Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            throw new NotSupportedException("an encoded node is only written");

        public override void Write(Utf8JsonWriter writer, EncodedNode value, JsonSerializerOptions options) =>
            writer.WriteRawValue(value._json, skipInputValidation: true);
    }
}
