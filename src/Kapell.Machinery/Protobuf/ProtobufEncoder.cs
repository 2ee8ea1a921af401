using System.Text.Json;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Protobuf;

/// <summary>
/// JSON objects to Kubernetes' protobuf form, by the schema. One encoder serves one answer: each result is valid until its next call.
/// </summary>
public sealed class ProtobufEncoder(SchemaSet schemas)
{
    private const string Meta = "io.k8s.apimachinery.pkg.apis.meta.v1.";
    private const int ListItems = 2; // every list has metadata = 1 and items = 2
    private static readonly JsonDocumentOptions Deep = new() { MaxDepth = JsonDepth.Inner };
    private readonly WireWriter _wire = new();

    /// <summary>Whether objects of a kind have a protobuf form. Those of custom resources have none.</summary>
    public static bool Knows(SchemaSet schemas, GroupVersionKind kind) => schemas.Find(kind) is { Wire.IsEmpty: false };

    /// <summary>An object in the envelope of <see cref="ProtobufEnvelope"/>.</summary>
    /// <returns>Empty when the kind that the object names has no protobuf form.</returns>
    public ReadOnlyMemory<byte> Enveloped(ReadOnlyMemory<byte> json)
    {
        _wire.Clear();
        return WriteEnveloped(json) ? _wire.Written : default;
    }

    /// <summary>A WatchEvent message, which has no envelope of its own; its object has one.</summary>
    public ReadOnlyMemory<byte> WatchEvent(string type, ReadOnlyMemory<byte> json)
    {
        _wire.Clear();
        _wire.Text(1, type);
        int extension = _wire.Begin(2), raw = _wire.Begin(1);
        Base.Check.That(WriteEnveloped(json), "a watch in protobuf was negotiated for a kind that has this form");
        _wire.End(raw);
        _wire.End(extension);
        return _wire.Written;
    }

    /// <summary>One item as it stands in a list.</summary>
    public ReadOnlyMemory<byte> ListItem(ReadOnlyMemory<byte> json)
    {
        _wire.Clear();
        using JsonDocument document = JsonDocument.Parse(json, Deep);
        int start = _wire.Begin(ListItems);
        Base.Check.That(WriteMessage(document.RootElement), "a list in protobuf was negotiated for a kind that has this form");
        _wire.End(start);
        return _wire.Written;
    }

    /// <summary>The beginning of an enveloped list: all but its items, which follow it.</summary>
    /// <param name="json">The list without its items.</param>
    /// <param name="itemBytes">The sum of the lengths of all <see cref="ListItem"/>s.</param>
    public ReadOnlyMemory<byte> ListHead(ReadOnlyMemory<byte> json, long itemBytes)
    {
        using JsonDocument document = JsonDocument.Parse(json, Deep);
        _wire.Clear();
        WriteMetadata(document.RootElement, "ListMeta");
        byte[] metadata = _wire.Written.ToArray();
        _wire.Clear();
        WriteTypeMeta(document.RootElement);
        _wire.Head(2, metadata.Length + itemBytes);
        _wire.Raw(metadata);
        return _wire.Written;
    }

    private bool WriteEnveloped(ReadOnlyMemory<byte> json)
    {
        using JsonDocument document = JsonDocument.Parse(json, Deep);
        WriteTypeMeta(document.RootElement);
        int start = _wire.Begin(2);
        bool known = WriteMessage(document.RootElement);
        _wire.End(start);
        return known;
    }

    private void WriteTypeMeta(JsonElement json)
    {
        _wire.Raw(ProtobufEnvelope.Magic);
        int start = _wire.Begin(1);
        _wire.Text(1, json.Text("apiVersion"));
        _wire.Text(2, json.Text("kind"));
        _wire.End(start);
    }

    private bool WriteMessage(JsonElement json)
    {
        GroupVersionKind kind = GroupVersionKind.Of(json.Text("apiVersion"), json.Text("kind"));
        if (kind is { Group: "meta.k8s.io", Kind: "PartialObjectMetadata" })
        {
            WriteMetadata(json, "ObjectMeta");
            return true;
        }

        if (schemas.Find(kind) is not { Wire.IsEmpty: false } schema)
        {
            return false;
        }

        new JsonToMessage(_wire).Fields(json, schema.Wire);
        return true;
    }

    private void WriteMetadata(JsonElement json, string type)
    {
        int start = _wire.Begin(1);
        new JsonToMessage(_wire).Fields(json.GetProperty("metadata"), schemas.Get(Meta + type).Wire);
        _wire.End(start);
    }
}
