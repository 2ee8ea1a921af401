using System.Buffers;
using System.Text.Json;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Protobuf;

/// <summary>
/// Converts a protobuf object to the JSON that Go would write for it, guided by the schema. As protobuf specifies, unknown fields are
/// skipped, and a repeated occurrence replaces a scalar but is merged into a message, list or map.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class ProtobufDecoder
{
    /// <summary>Decodes an enveloped object to JSON with the envelope's kind and the schema's version.</summary>
    /// <param name="find">Returns the schema for the envelope's apiVersion and kind, or null to refuse the object.</param>
    /// <exception cref="WireFormatException">Malformed bytes, a kind without a schema, or nesting
    /// deeper than the JSON decoder allows.</exception>
    public static byte[] ToJson(ReadOnlyMemory<byte> body, Func<string, string, TypeSchema?> find)
    {
        (string apiVersion, string kind, ReadOnlyMemory<byte> raw) = ProtobufEnvelope.Open(body);
        TypeSchema schema = find(apiVersion, kind)
            ?? throw new WireFormatException($"no kind \"{kind}\" is registered for version \"{apiVersion}\"");
        if (schema.Wire.IsEmpty)
        {
            throw new WireFormatException($"{apiVersion}, Kind={kind} has no protobuf form");
        }

        ArrayBufferWriter<byte> buffer = new(body.Length * 2);
        using (Utf8JsonWriter json = new(buffer, new JsonWriterOptions { MaxDepth = ObjectDecoder.DepthMax + 8 }))
        {
            json.WriteStartObject();
            if (kind.Length > 0)
            {
                json.WriteString("kind"u8, kind);
            }

            if (apiVersion.Length > 0)
            {
                json.WriteString("apiVersion"u8, schema.Kind?.ApiVersion ?? apiVersion);
            }

            MessageToJson run = new(json);
            run.Fields(raw, schema, depth: 1);
            json.WriteEndObject();
        }

        return buffer.WrittenSpan.ToArray();
    }

    /// <summary>Refuses invalid UTF-8, which a Go string can hold but JSON cannot.</summary>
    internal static ReadOnlySpan<byte> Utf8(ReadOnlySpan<byte> text) =>
        System.Text.Unicode.Utf8.IsValid(text) ? text : throw new WireFormatException("a string field contains invalid UTF-8");
}
