using System.Buffers;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace Kapell.Consul.Text;

/// <summary>Builds the JSON of responses.</summary>
internal static class Json
{
    private const int KeptBytesMax = 64 << 10;

    [ThreadStatic]
    private static ArrayBufferWriter<byte>? _spare;

    public static JsonArray Array(IEnumerable<JsonNode?> items) => new([.. items]);

    public static JsonArray Array(IEnumerable<string> texts) => Array(texts.Select(static t => (JsonNode?)t));

    public static JsonObject Object(IEnumerable<(string Name, JsonNode? Value)> members) =>
        new(members.Select(static m => KeyValuePair.Create(m.Name, m.Value)));

    public static JsonObject Object(IReadOnlyDictionary<string, string>? map) =>
        Object(map?.Select(static p => (p.Key, (JsonNode?)p.Value)) ?? []);

    public static byte[] Bytes(JsonNode? node, bool isIndented = false) => Bytes(json =>
    {
        if (node is null)
        {
            json.WriteNullValue();
        }

        node?.WriteTo(json);
    }, isIndented);

    public static byte[] Bytes(Action<Utf8JsonWriter> write, bool isIndented = false)
    {
        ArrayBufferWriter<byte> bytes = _spare ?? new();
        _spare = null; // `write` may call this method too.
        bytes.ResetWrittenCount();
        using (Utf8JsonWriter json = new(
            bytes, new JsonWriterOptions { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping, Indented = isIndented, IndentSize = 4 }))
        {
            write(json);
        }

        bytes.Write(isIndented ? "\n"u8 : []);
        _spare = bytes.Capacity <= KeptBytesMax ? bytes : null;
        return bytes.WrittenSpan.ToArray();
    }
}
