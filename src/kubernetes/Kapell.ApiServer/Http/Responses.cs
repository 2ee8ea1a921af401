using System.Buffers;
using System.IO.Compression;
using System.IO.Pipelines;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.OpenApi;
using Kapell.Machinery;
using Kapell.Machinery.Protobuf;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>Writes HTTP responses in the negotiated format.</summary>
internal static class Responses
{
    /// <summary>Responses of this size or more are gzipped if the client accepts it. 128 KiB, as upstream.</summary>
    private const int GzipFrom = 128 * 1024;
    private static readonly JsonWriterOptions Indented = new()
    {
        Indented = true, Encoder = System.Text.Encodings.Web.JavaScriptEncoder.UnsafeRelaxedJsonEscaping, MaxDepth = JsonDepth.Inner,
    };

    public static Task WriteAsync(HttpContext context, int code, ReadOnlyMemory<byte> json, OutputFormat format,
        CancellationToken cancellation)
    {
        if (format.Protobuf)
        {
            // A document without a protobuf schema, such as /version, is sent as JSON.
            return NewEncoder().Enveloped(json) is { IsEmpty: false } message
                ? WriteBytesAsync(context, code, format.ContentType, message, newline: false, cancellation)
                : WriteAsync(context, code, json, format with { Protobuf = false }, cancellation);
        }

        // JSON is valid YAML 1.2, so a YAML response is just indented JSON.
        bool indent = format.Pretty || format.Yaml;
        ReadOnlyMemory<byte> body = indent ? Pretty(json) : json;
        return WriteBytesAsync(context, code, format.ContentType, body, newline: true, cancellation);
    }

    public static Task WriteAsync(HttpContext context, int code, JsonNode json, OutputFormat format, CancellationToken cancellation) =>
        WriteAsync(context, code, JsonBytes.Of(json), format, cancellation);

    /// <summary>An encoder for JSON that the server has stored or written.</summary>
    public static ProtobufEncoder NewEncoder() => new(BuiltinSchemas.Set) { TrustsJson = true };

    public static bool AcceptsGzip(HttpRequest request) =>
        request.Headers.AcceptEncoding.ToString().Contains("gzip", StringComparison.OrdinalIgnoreCase);

    public static Task WriteTextAsync(HttpContext context, int code, string text, CancellationToken cancellation)
    {
        context.Response.Headers.XContentTypeOptions = "nosniff";
        return WriteBytesAsync(context, code, "text/plain; charset=utf-8", Encoding.UTF8.GetBytes(text), newline: false, cancellation);
    }

    /// <summary>Writes an error as a Status object. Aborts the request if the response has already started.</summary>
    public static Task WriteStatusAsync(HttpContext context, Status status, CancellationToken cancellation)
    {
        if (context.Response.HasStarted)
        {
            context.Abort();
            return Task.CompletedTask;
        }

        if (status.RetryAfterSeconds > 0)
        {
            context.Response.Headers.RetryAfter = status.RetryAfterSeconds.ToString();
        }

        return WriteAsync(context, status.Code, status.ToJson(), OutputFormat.ForErrors(context.Request), cancellation);
    }

    /// <summary>Writes the plain-text 404 that upstream's mux returns for unknown paths.</summary>
    public static Task NotFoundPageAsync(HttpContext context, CancellationToken cancellation) =>
        WriteTextAsync(context, 404, "404 page not found\n", cancellation);

    public static async Task WriteBytesAsync(
        HttpContext context, int code, string contentType, ReadOnlyMemory<byte> body, bool newline, CancellationToken cancellation)
    {
        HttpResponse response = context.Response;
        response.StatusCode = code;
        response.ContentType = contentType;
        bool zip = body.Length >= GzipFrom && AcceptsGzip(context.Request);
        if (zip)
        {
            response.Headers.ContentEncoding = "gzip";
            response.Headers.Vary = "Accept-Encoding";
        }
        else
        {
            response.ContentLength = body.Length + (newline ? 1 : 0);
        }

        if (HttpMethods.IsHead(context.Request.Method))
        {
            return;
        }

        if (zip)
        {
            using MemoryStream packed = new(); // not the response's stream, to which the disposal would write without a deadline
            using (GZipStream gzip = new(packed, CompressionLevel.Fastest, leaveOpen: true))
            {
                gzip.Write(body.Span);
            }

            await response.Body.WriteAsync(packed.GetBuffer().AsMemory(0, (int)packed.Length), cancellation);
            return;
        }

        PipeWriter writer = response.BodyWriter;
        writer.GetSpan(body.Length + 1);
        writer.Write(body.Span);
        writer.Write(newline ? "\n"u8 : default);
        await writer.FlushAsync(cancellation);
    }

    private static byte[] Pretty(ReadOnlyMemory<byte> json)
    {
        using JsonDocument document = JsonDocument.Parse(json, new JsonDocumentOptions { MaxDepth = JsonDepth.Inner });
        ArrayBufferWriter<byte> buffer = new(json.Length * 2);
        using (Utf8JsonWriter writer = new(buffer, Indented))
        {
            document.RootElement.WriteTo(writer);
        }

        return buffer.WrittenSpan.ToArray();
    }
}
