using System.Buffers;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Storage;
using Kapell.Kinds;
using Kapell.Machinery;
using Kapell.Machinery.Protobuf;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Verbs;

/// <summary>One list's metadata.</summary>
internal sealed record ListMeta(long Revision, string Continue = "", long? Remaining = null);

/// <summary>Writes stored objects in the negotiated representation: whole, as PartialObjectMetadata, or as Table rows.</summary>
/// <param name="now">The time at which ages are counted. A watch asks again for each event.</param>
internal sealed class ItemWriter(ResourceDefinition definition, OutputFormat format, string includeObject, Func<DateTimeOffset> now)
{
    private byte[] _kindHead = []; // the bytes of an earlier item up to its third member, if kind and apiVersion came first

    public OutputFormat Format => format;

    private byte[] PartialHead => field ??= Encoding.UTF8.GetBytes("{\"kind\":\"PartialObjectMetadata\",\"apiVersion\":\"meta.k8s.io/"
        + (format.Transform == Transform.None ? "v1" : format.Version) + "\",\"metadata\":");

    /// <param name="isList">True if the response is a list. The events of a watch are single objects.</param>
    /// <exception cref="StatusException">406: the resource has none of the forms that the client accepts.</exception>
    public static OutputFormat Negotiate(HttpRequest request, ResourceDefinition definition, bool isList)
    {
        OutputFormat format = OutputFormat.Negotiate(
            request, Allows, definition.Custom is null && ProtobufEncoder.Knows(BuiltinSchemas.Set, definition.GroupVersionKind));
        return format.Transform != (isList ? Transform.PartialMetadata : Transform.PartialMetadataList) ? format
            : throw new StatusException(Status.NotAcceptable(isList
                ? "you requested PartialObjectMetadata, but the requested object is a list"
                : "you requested PartialObjectMetadataList, but the requested object is not a list"));
    }

    /// <summary>True for the transforms that every resource supports.</summary>
    private static bool Allows(Transform transform, string version) =>
        transform is Transform.Table or Transform.PartialMetadata or Transform.PartialMetadataList && version is "v1" or "v1beta1";

    /// <summary>Returns a cached object with all that this representation shows of it.</summary>
    public ValueTask<StoredObject> LoadAsync(StoredObject stored, CancellationToken cancellation) =>
        stored.Cold is not null && (format.Transform == Transform.None || includeObject == "Object")
            ? stored.LoadAsync(cancellation)
            : ValueTask.FromResult(stored);

    public ReadOnlyMemory<byte> One(StoredObject stored)
    {
        if (format.Transform == Transform.None)
        {
            return stored.Json;
        }

        ArrayBufferWriter<byte> buffer = new(stored.Outline.Length + 256);
        One(buffer, stored, withColumns: true);
        return buffer.WrittenMemory;
    }

    /// <summary>Writes the single object of a response or watch event.</summary>
    public void One(IBufferWriter<byte> to, StoredObject stored, bool withColumns)
    {
        switch (format.Transform)
        {
            case Transform.Table:
                TableHead(to, null, withColumns, stored.Revision);
                TableRow(to, stored);
                to.Write("]}"u8);
                break;
            case Transform.PartialMetadata:
                Partial(to, stored.Outline);
                break;
            default:
                stored.Packed.WriteTo(to);
                break;
        }
    }

    /// <summary>The list object without its items, and the name of the field for the items.</summary>
    public (JsonObject Head, string Field) ListHead(ListMeta meta)
    {
        (string kind, string apiVersion) = format.Transform switch
        {
            Transform.Table => ("Table", "meta.k8s.io/" + format.Version),
            Transform.PartialMetadataList => ("PartialObjectMetadataList", "meta.k8s.io/" + format.Version),
            _ => (definition.Kind + "List", definition.GroupVersionKind.ApiVersion),
        };
        JsonObject head = new() { ["kind"] = kind, ["apiVersion"] = apiVersion, ["metadata"] = MetaOf(meta) };
        if (format.Transform != Transform.Table)
        {
            return (head, "items");
        }

        head["columnDefinitions"] = TableColumns.Definitions(definition);
        return (head, "rows");
    }

    public void ListItem(IBufferWriter<byte> to, StoredObject stored)
    {
        StoredObject item = stored.ViewFor(definition);
        switch (format.Transform)
        {
            case Transform.Table:
                TableRow(to, item);
                break;
            case Transform.PartialMetadataList:
                Partial(to, item.Outline);
                break;
            case Transform.None when definition.Custom is null:
                WithoutKind(to, item.Packed);
                break;
            default:
                item.Packed.WriteTo(to);
                break;
        }
    }

    /// <summary>Encodes an item of a list in protobuf. The result is valid until the encoder's next use.</summary>
    /// <param name="keeps">True if later lists are to find the encoding.</param>
    public ReadOnlyMemory<byte> ListItem(ProtobufEncoder encoder, PooledBuffer scratch, StoredObject stored, bool keeps)
    {
        if (format.Transform == Transform.None)
        {
            return RecentEncodings.OfLists.Of(stored.ViewFor(definition), null, encoder, keeps);
        }

        scratch.Clear();
        ListItem(scratch, stored);
        return encoder.ListItem(scratch.Written);
    }

    /// <summary>The object of a BOOKMARK event, which carries only the resourceVersion and the initial-events-end annotation.</summary>
    public byte[] Bookmark(long revision, bool initialEventsEnd)
    {
        JsonObject metadata = new() { ["resourceVersion"] = revision.ToString(), ["creationTimestamp"] = null };
        if (initialEventsEnd)
        {
            metadata["annotations"] = new JsonObject { ["k8s.io/initial-events-end"] = "true" };
        }

        JsonObject obj = format.Transform switch
        {
            Transform.Table => new JsonObject
            {
                ["kind"] = "Table", ["apiVersion"] = "meta.k8s.io/" + format.Version,
                ["metadata"] = new JsonObject { ["resourceVersion"] = revision.ToString() }, ["columnDefinitions"] = new JsonArray(),
                ["rows"] = new JsonArray((JsonNode)new JsonObject
                {
                    ["cells"] = new JsonArray(),
                    ["object"] = new JsonObject { ["kind"] = "PartialObjectMetadata", ["apiVersion"] = "meta.k8s.io/" + format.Version,
                        ["metadata"] = metadata },
                }),
            },
            Transform.None => new JsonObject { ["kind"] = definition.Kind, ["apiVersion"] = definition.GroupVersionKind.ApiVersion,
                ["metadata"] = metadata },
            _ => new JsonObject { ["kind"] = "PartialObjectMetadata", ["apiVersion"] = "meta.k8s.io/" + format.Version,
                ["metadata"] = metadata },
        };
        return JsonBytes.Of(obj);
    }

    /// <summary>Writes an object without <c>kind</c> and <c>apiVersion</c>, as upstream's lists of built-in kinds have it.</summary>
    private void WithoutKind(IBufferWriter<byte> to, PackedJson packed)
    {
        if (_kindHead.Length > 0 && packed.CopyTo(to.GetSpan(packed.Length)) is var room && room.StartsWith(_kindHead))
        {
            room[_kindHead.Length..].CopyTo(room[1..]); // the opening brace stays
            to.Advance(room.Length - _kindHead.Length + 1);
            return;
        }

        // kind and apiVersion are usually the first properties, so the JSON after them is copied without being parsed.
        using PackedJson.Loan loan = packed.Borrow();
        ReadOnlySpan<byte> json = loan.Json.Span;
        RawJson member = new(json);
        ReadOnlySpan<byte> separator = "{"u8;
        for (int left = 2; member.MoveNext();)
        {
            if (left == 0)
            {
                _kindHead = separator[0] == '{' ? json[..member.Start].ToArray() : _kindHead;
                to.Write(separator);
                to.Write(json[member.Start..]);
                return;
            }

            if (member.Name.SequenceEqual("kind"u8) || member.Name.SequenceEqual("apiVersion"u8))
            {
                left--;
                continue;
            }

            to.Write(separator);
            to.Write(json[member.Start..member.End]);
            separator = ","u8;
        }

        to.Write("}"u8); // never the first byte: every object has metadata
    }

    private static JsonObject MetaOf(ListMeta meta)
    {
        JsonObject json = new() { ["resourceVersion"] = meta.Revision.ToString() };
        if (meta.Continue.Length > 0)
        {
            json["continue"] = meta.Continue;
        }

        if (meta.Remaining is { } remaining)
        {
            json["remainingItemCount"] = remaining;
        }

        return json;
    }

    private void TableHead(IBufferWriter<byte> to, ListMeta? meta, bool withColumns, long revision)
    {
        JsonArray columns = withColumns ? TableColumns.Definitions(definition) : [];
        to.Write(Encoding.UTF8.GetBytes($"{{\"kind\":\"Table\",\"apiVersion\":\"meta.k8s.io/{format.Version}\",\"metadata\":"));
        to.Write(JsonBytes.Of(MetaOf(meta ?? new ListMeta(revision))));
        to.Write(",\"columnDefinitions\":"u8);
        to.Write(JsonBytes.Of(columns));
        to.Write(",\"rows\":["u8);
    }

    private void TableRow(IBufferWriter<byte> to, StoredObject stored)
    {
        PackedJson packed = includeObject == "Object" ? stored.Packed : stored.Outline;
        using PackedJson.Loan loan = packed.Borrow();
        ReadOnlySpan<byte> json = loan.Json.Span;
        to.Write("{\"cells\":"u8);
        to.Write(TableColumns.Cells(definition, loan.Json, now(), out ReadOnlySpan<byte> metadata));
        if (includeObject == "Object")
        {
            to.Write(",\"object\":"u8);
            to.Write(json);
        }
        else if (includeObject != "None")
        {
            to.Write(",\"object\":"u8);
            Partial(to, metadata.IsEmpty ? MetadataOf(json) : metadata);
        }

        to.Write("}"u8);
    }

    private void Partial(IBufferWriter<byte> to, PackedJson packed)
    {
        using PackedJson.Loan loan = packed.Borrow();
        Partial(to, MetadataOf(loan.Json.Span));
    }

    private void Partial(IBufferWriter<byte> to, ReadOnlySpan<byte> metadata)
    {
        to.Write(PartialHead);
        to.Write(metadata);
        to.Write("}"u8);
    }

    private static ReadOnlySpan<byte> MetadataOf(ReadOnlySpan<byte> json)
    {
        RawJson member = new(json);
        member.MoveTo("metadata"u8);
        return member.Value;
    }
}
