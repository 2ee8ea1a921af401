using System.Text.Json;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Protobuf;

/// <summary>
/// Encodes JSON objects in Kubernetes' protobuf format, guided by the schema. Use one encoder per response: each result is valid only until
/// the next call.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class ProtobufEncoder(SchemaSet schemas)
{
    private const string Meta = "io.k8s.apimachinery.pkg.apis.meta.v1.";
    private const int ListItems = 2; // Every list message has metadata = 1 and items = 2.
    private static readonly JsonDocumentOptions Deep = new() { MaxDepth = JsonDepth.Inner };
    private readonly WireWriter _wire = new();

    /// <summary>True if a kind has a protobuf encoding. Custom resources have none.</summary>
    public static bool Knows(SchemaSet schemas, GroupVersionKind kind) => schemas.Find(kind) is { Wire.IsEmpty: false };

    /// <summary>Encodes an object and wraps it in a <see cref="ProtobufEnvelope"/>.</summary>
    /// <returns>Empty when the kind that the object names has no protobuf form.</returns>
    public ReadOnlyMemory<byte> Enveloped(ReadOnlyMemory<byte> json)
    {
        _wire.Clear();
        return WriteEnveloped(json) ? _wire.Written : default;
    }

    /// <summary>Encodes a WatchEvent. The event has no envelope; the object inside it has one.</summary>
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

    /// <summary>Encodes an object as one entry of a list's <c>items</c> field.</summary>
    public ReadOnlyMemory<byte> ListItem(ReadOnlyMemory<byte> json)
    {
        _wire.Clear();
        using JsonDocument document = JsonDocument.Parse(json, Deep);
        int start = _wire.Begin(ListItems);
        Base.Check.That(WriteMessage(document.RootElement), "a list in protobuf was negotiated for a kind that has this form");
        _wire.End(start);
        return _wire.Written;
    }

    /// <summary>Encodes the start of an enveloped list, up to its items, which the caller appends.</summary>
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
            return kind.Group.Length == 0 && DiscoveryMessages.TryWrite(_wire, kind.Kind, json);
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
