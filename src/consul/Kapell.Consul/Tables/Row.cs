using System.Buffers.Binary;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;

namespace Kapell.Consul.Tables;

/// <summary>One record of a data centre's state. Immutable. <see cref="Keys"/> lists the kinds.</summary>
/// <param name="encoded">The stored form: CreateIndex and ModifyIndex, 8 bytes each, little-endian, and then the content.</param>
internal sealed class Row(string key, byte[] encoded)
{
    private const int HeaderBytes = 16;
    private object? _parsed;

    public string Key => key;

    public byte[] Encoded => encoded;

    public ulong CreateIndex => BinaryPrimitives.ReadUInt64LittleEndian(encoded);

    public ulong ModifyIndex => BinaryPrimitives.ReadUInt64LittleEndian(encoded.AsSpan(8));

    public ReadOnlyMemory<byte> Content => encoded.AsMemory(HeaderBytes);

    public static Row Of(string key, ulong created, ulong modified, ReadOnlySpan<byte> content)
    {
        byte[] bytes = new byte[HeaderBytes + content.Length];
        BinaryPrimitives.WriteUInt64LittleEndian(bytes, created);
        BinaryPrimitives.WriteUInt64LittleEndian(bytes.AsSpan(8), modified);
        content.CopyTo(bytes.AsSpan(HeaderBytes));
        return new Row(key, bytes);
    }

    public static JsonTypeInfo<T> TypeOf<T>() => (JsonTypeInfo<T>)RecordJson.Default.GetTypeInfo(typeof(T))!;

    public T As<T>() where T : class => (T)(_parsed ??= JsonSerializer.Deserialize(Content.Span, TypeOf<T>())!);

    /// <summary>Returns the record as the API shows it, with its indexes.</summary>
    public JsonObject ToJson()
    {
        JsonObject json = JsonNode.Parse(Content.Span)!.AsObject();
        (json[nameof(CreateIndex)], json[nameof(ModifyIndex)]) = (CreateIndex, ModifyIndex);
        return json;
    }
}
