using System.Text.Json.Nodes;

namespace Kapell.Machinery.Decoding;

/// <summary>Returns the node for a fieldsV1, which is a valid JSON object; null leaves it to the decoder.</summary>
internal delegate JsonNode? FieldsReader(ReadOnlySpan<byte> json);
