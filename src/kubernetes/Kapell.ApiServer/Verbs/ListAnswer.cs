using System.Buffers;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Storage;
using Kapell.Machinery;
using Kapell.Machinery.Protobuf;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Verbs;

/// <summary>Streams a list response item by item from the cached JSON.</summary>
internal static class ListAnswer
{
    private static readonly JsonWriterOptions Indented = new() { Indented = true, Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
        MaxDepth = JsonDepth.Inner };
    private static readonly JsonDocumentOptions Deep = new() { MaxDepth = JsonDepth.Inner };

    public static async Task SendAsync(
        HttpContext context, ItemWriter writer, IReadOnlyList<StoredObject> items, ListMeta meta, OutputFormat format,
        CancellationToken cancellation)
    {
        using StreamedAnswer answer = new(context, StatusCodes.Status200OK, format.ContentType);
        (JsonObject head, string field) = writer.ListHead(meta);
        if (format.Protobuf)
        {
            await WriteProtobufAsync(answer, writer, items, head, cancellation);
            await answer.EndAsync(cancellation);
            return;
        }

        if (format.Pretty || format.Yaml)
        {
            await WriteIndentedAsync(answer, writer, items, head, field, cancellation);
        }
        else
        {
            // The head is an object; the items go before its closing brace.
            byte[] start = JsonBytes.Of(head);
            answer.Buffer.Write(start.AsSpan(0, start.Length - 1));
            answer.Buffer.Write(System.Text.Encoding.ASCII.GetBytes($",\"{field}\":["));
            for (int i = 0; i < items.Count; i++)
            {
                answer.Buffer.Write(i > 0 ? ","u8 : default);
                writer.ListItem(answer.Buffer, await writer.LoadAsync(items[i], cancellation));
                await answer.PushAsync(cancellation);
            }

            answer.Buffer.Write("]}"u8);
        }

        answer.Buffer.Write("\n"u8);
        await answer.EndAsync(cancellation);
    }

    // Protobuf needs the length first. A huge list is encoded twice, to measure and to send, so that it is never in memory.
    private static async Task WriteProtobufAsync(
        StreamedAnswer answer, ItemWriter writer, IReadOnlyList<StoredObject> items, JsonObject head, CancellationToken cancellation)
    {
        ProtobufEncoder encoder = Responses.NewEncoder();
        long jsonBytes = items.Sum(static item => item.Cold is null ? item.Packed.Length : (long)int.MaxValue);
        bool keeps = jsonBytes <= RecentEncodings.OfLists.ListBytesMax;
        using PooledBuffer json = new(4096);
        ReadOnlyMemory<byte> Encode(StoredObject stored) => writer.ListItem(encoder, json, stored, keeps);
        long itemBytes = 0;
        foreach (StoredObject item in items)
        {
            itemBytes += Encode(await writer.LoadAsync(item, cancellation)).Length;
        }

        answer.Buffer.Write(encoder.ListHead(JsonBytes.Of(head), itemBytes).Span);
        foreach (StoredObject item in items)
        {
            ReadOnlyMemory<byte> encoded = Encode(await writer.LoadAsync(item, cancellation));
            answer.Buffer.Write(encoded.Span);
            await answer.PushAsync(cancellation);
        }
    }

    private static async Task WriteIndentedAsync(
        StreamedAnswer answer, ItemWriter writer, IReadOnlyList<StoredObject> items, JsonObject head, string field,
        CancellationToken cancellation)
    {
        using PooledBuffer item = new(4096);
        await using Utf8JsonWriter json = new(answer.Buffer, Indented);
        json.WriteStartObject();
        foreach ((string name, JsonNode? value) in head)
        {
            json.WritePropertyName(name);
            value!.WriteTo(json);
        }

        json.WriteStartArray(field);
        foreach (StoredObject stored in items)
        {
            item.Clear();
            writer.ListItem(item, await writer.LoadAsync(stored, cancellation));
            using (JsonDocument document = JsonDocument.Parse(item.Written, Deep))
            {
                document.RootElement.WriteTo(json);
            }

            json.Flush();
            await answer.PushAsync(cancellation);
        }

        json.WriteEndArray();
        json.WriteEndObject();
    }
}
