using System.Buffers.Text;
using System.Text.Json.Nodes;

namespace Kapell.Machinery.Views;

/// <summary>
/// One untyped value of a <see cref="JsonIndex"/>, on which the generated views are built. The default is an absent value. A value of the
/// wrong type reads as absent.
/// </summary>
internal readonly struct JsonView(JsonIndex? index, int entry)
{
    /// <summary>The value's JSON; empty if it is absent.</summary>
    public ReadOnlySpan<byte> Bytes => index is null ? default : index.BytesOf(entry);

    public bool IsObject => Bytes is [(byte)'{', ..];

    public JsonView FirstItem => index is null ? default : new(index, index.FirstItemOf(entry));

    public JsonView NextItem => index is null ? default : new(index, index.ItemAfter(entry));

    /// <inheritdoc cref="JsonIndex.FieldOf(int, int)"/>
    public JsonView Field(int field) => index is null ? default : new(index, index.FieldOf(entry, field));

    /// <summary>Returns a field by its name, for code that serves every kind. A field that the schema lacks is absent.</summary>
    public JsonView Field(string name) => index is null ? default : new(index, index.FieldOf(entry, name));

    /// <summary>True if the value is present and equals the node, regardless of the order of fields.</summary>
    public bool DeepEquals(JsonNode? node) => !Bytes.IsEmpty && RawEquality.AreEqual(Bytes, node);

    public string? AsText() => Bytes is [(byte)'"', ..] text ? RawJson.Text(text) : null;

    public long? AsLong() => Utf8Parser.TryParse(Bytes, out long number, out int length) && length == Bytes.Length ? number : null;

    public bool? AsBool() => Bytes switch
    {
        [(byte)'t', ..] => true,
        [(byte)'f', ..] => false,
        _ => null,
    };
}
