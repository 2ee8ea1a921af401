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
    private readonly WireWriter _wire = new();

    /// <summary>True if the caller passes only JSON that is known to be valid, such as a stored object.</summary>
    internal bool TrustsJson { get; init; }

    /// <summary>True if a kind has a protobuf encoding. Custom resources have none.</summary>
    public static bool Knows(SchemaSet schemas, GroupVersionKind kind) => schemas.Find(kind) is { Wire.IsEmpty: false };

    /// <summary>Encodes an object and wraps it in a <see cref="ProtobufEnvelope"/>.</summary>
    /// <returns>Empty when the kind that the object names has no protobuf form.</returns>
    public ReadOnlyMemory<byte> Enveloped(ReadOnlyMemory<byte> json)
    {
        _wire.Clear(json.Length);
        return WriteEnveloped(Valid(json)) ? _wire.Written : default;
    }

    /// <summary>Encodes a WatchEvent. The event has no envelope; the object inside it has one.</summary>
    public ReadOnlyMemory<byte> WatchEvent(string type, ReadOnlyMemory<byte> json)
    {
        _wire.Clear(json.Length);
        _wire.Text(1, type);
        int extension = _wire.Begin(2), raw = _wire.Begin(1);
        Base.Check.That(WriteEnveloped(Valid(json)), "a watch in protobuf was negotiated for a kind that has this form");
        _wire.End(raw);
        _wire.End(extension);
        return _wire.Written;
    }

    /// <summary>Encodes an object as one entry of a list's <c>items</c> field.</summary>
    public ReadOnlyMemory<byte> ListItem(ReadOnlyMemory<byte> json)
    {
        _wire.Clear(json.Length);
        int start = _wire.Begin(ListItems);
        Base.Check.That(WriteMessage(Valid(json)), "a list in protobuf was negotiated for a kind that has this form");
        _wire.End(start);
        return _wire.Written;
    }

    /// <summary>Encodes the start of an enveloped list, up to its items, which the caller appends.</summary>
    /// <param name="json">The list without its items.</param>
    /// <param name="itemBytes">The sum of the lengths of all <see cref="ListItem"/>s.</param>
    public ReadOnlyMemory<byte> ListHead(ReadOnlyMemory<byte> json, long itemBytes)
    {
        _wire.Clear();
        WriteMetadata(Valid(json), "ListMeta");
        byte[] metadata = _wire.Written.ToArray();
        _wire.Clear();
        WriteTypeMeta(json.Span);
        _wire.Head(2, metadata.Length + itemBytes);
        _wire.Raw(metadata);
        return _wire.Written;
    }

    private static string TextOf(ReadOnlySpan<byte> json, ReadOnlySpan<byte> name) => RawJson.Text(RawJson.From(json, name));

    private ReadOnlySpan<byte> Valid(ReadOnlyMemory<byte> json)
    {
        if (!TrustsJson)
        {
            RawJson.Validate(json.Span);
        }

        return json.Span;
    }

    private bool WriteEnveloped(ReadOnlySpan<byte> json)
    {
        WriteTypeMeta(json);
        int start = _wire.Begin(2);
        bool known = WriteMessage(json);
        _wire.End(start);
        return known;
    }

    private void WriteTypeMeta(ReadOnlySpan<byte> json)
    {
        _wire.Raw(ProtobufEnvelope.Magic);
        int start = _wire.Begin(1);
        _wire.Text(1, TextOf(json, "apiVersion"u8));
        _wire.Text(2, TextOf(json, "kind"u8));
        _wire.End(start);
    }

    private bool WriteMessage(ReadOnlySpan<byte> json)
    {
        GroupVersionKind kind = GroupVersionKind.Of(TextOf(json, "apiVersion"u8), TextOf(json, "kind"u8));
        if (kind is { Group: "meta.k8s.io", Kind: "PartialObjectMetadata" })
        {
            WriteMetadata(json, "ObjectMeta");
            return true;
        }

        if (schemas.Find(kind) is not { Wire.IsEmpty: false } schema)
        {
            return kind is { Group: "", Kind.Length: > 0 } && DiscoveryMessages.TryWrite(_wire, kind.Kind, new KubeObject(json).Root);
        }

        new JsonToMessage(_wire).Fields(json, schema);
        return true;
    }

    private void WriteMetadata(ReadOnlySpan<byte> json, string type)
    {
        int start = _wire.Begin(1);
        new JsonToMessage(_wire).Fields(RawJson.From(json, "metadata"u8), schemas.Get(Meta + type));
        _wire.End(start);
    }
}
