using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.OpenApi;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Protobuf;
using Kapell.Machinery.Schemas;
using Kapell.Storage.Memory;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.ApiServer.Http;

/// <summary>Reads request bodies up to upstream's size limit, and converts them to JSON.</summary>
internal static class RequestBodies
{
    /// <summary>The size limit of a request body: 3 MiB, as upstream's MaxRequestBodyBytes.</summary>
    public const int BytesMax = 3 * 1024 * 1024;

    public static BodyBudget Budget { get; } = new(MemoryBudget.OfProcess.Share(32));

    /// <exception cref="StatusException">413: the body exceeds <see cref="BytesMax"/>. 400: the client broke it off.</exception>
    public static async Task<byte[]> ReadAsync(HttpRequest request, CancellationToken cancellation)
    {
        if (request.ContentLength > BytesMax)
        {
            throw TooLarge();
        }

        (long? length, Stream stream) = (request.ContentLength, request.Body);
        Budget.Charge(request.HttpContext, (int)(length ?? 0));
        byte[] body = length is null && !IsSent(request) ? [] : GC.AllocateUninitializedArray<byte>((int)(length ?? 4096));
        try
        {
            // A read with a buffer that is full tells whether more follows.
            byte[] next = new byte[1];
            int filled = await stream.ReadAtLeastAsync(body, body.Length, throwOnEndOfStream: false, cancellation);
            while (filled == body.Length && await stream.ReadAsync(next, cancellation) > 0)
            {
                Array.Resize(ref body, filled < BytesMax ? Math.Clamp(2 * filled, 4096, BytesMax) : throw TooLarge());
                Budget.Charge(request.HttpContext, body.Length);
                body[filled++] = next[0];
                filled += await stream.ReadAtLeastAsync(body.AsMemory(filled), body.Length - filled, throwOnEndOfStream: false,
                    cancellation);
            }

            Array.Resize(ref body, filled);
        }
        catch (IOException e) when (e is not BadHttpRequestException)
        {
            // The read of a reset stream can fail before RequestAborted is cancelled. The fault is the client's, not the server's.
            throw new StatusException(Status.BadRequest("the body of the request could not be read: " + e.Message));
        }

        return MediaType(request) == ProtobufEnvelope.MediaType ? body : AsUtf8(body);
    }

    /// <summary>True if the request has a body. In HTTP/2 no header need announce one.</summary>
    public static bool IsSent(HttpRequest request) => request.ContentLength is { } length ? length > 0
        : request.Headers.TransferEncoding.Count > 0
            || request.HttpContext.Features.Get<IHttpRequestBodyDetectionFeature>() is { CanHaveBody: true };

    /// <summary>Strips a UTF-8 byte order mark, which editors on Windows write.</summary>
    /// <exception cref="StatusException">400: the text is not UTF-8 but another Unicode encoding.</exception>
    private static byte[] AsUtf8(byte[] body)
    {
        ReadOnlySpan<byte> start = body.AsSpan(0, Math.Min(body.Length, 4));
        if (start.StartsWith("\uFEFF"u8))
        {
            return body[3..];
        }

        // UTF-16 text begins with a byte order mark, or with an ASCII character next to a zero byte.
        string? other = start.StartsWith((ReadOnlySpan<byte>)[0xFF, 0xFE]) || (start.Length > 1 && start[0] != 0 && start[1] == 0)
            ? "UTF-16 (little-endian)"
            : start.StartsWith((ReadOnlySpan<byte>)[0xFE, 0xFF]) || (start.Length > 1 && start[0] == 0 && start[1] != 0)
            ? "UTF-16 (big-endian)"
            : null;
        return other is null ? body
            : throw new StatusException(Status.BadRequest($"the body of the request is {other} text: send it as UTF-8"));
    }

    /// <summary>The request's media type without parameters; defaults to JSON, as upstream.</summary>
    public static string MediaType(HttpRequest request)
    {
        string type = request.ContentType ?? "";
        type = (type.IndexOf(';', StringComparison.Ordinal) is >= 0 and int end ? type[..end] : type).Trim().ToLowerInvariant();
        return type.Length == 0 ? "application/json" : type;
    }

    /// <summary>Converts a JSON, YAML or protobuf body to JSON.</summary>
    /// <exception cref="StatusException">415 for other media types, 400 for a malformed body.</exception>
    public static byte[] ToJson(byte[] body, string mediaType) => ToJson(body, mediaType, out _);

    /// <param name="repeated">Upstream's messages for duplicate keys in a YAML body. The decoder finds those in JSON.</param>
    /// <exception cref="StatusException">415 for other media types, 400 for a malformed body.</exception>
    public static byte[] ToJson(byte[] body, string mediaType, out List<string> repeated)
    {
        repeated = [];
        return mediaType switch
        {
            "application/json" => body,
            "application/yaml" => YamlToJson(body, out repeated),
            ProtobufEnvelope.MediaType => ProtobufToJson(body),
            _ => throw new StatusException(Status.UnsupportedMediaType(
                $"the body of the request was in an unknown format - accepted media types include: application/json, application/yaml, "
                    + $"{ProtobufEnvelope.MediaType}")),
        };
    }

    /// <exception cref="StatusException">400 in upstream's words: the text is not a JSON object.</exception>
    public static JsonObject ParseObject(byte[] json)
    {
        try
        {
            return ParseForeign(json);
        }
        catch (JsonException e)
        {
            throw new StatusException(
                Status.BadRequest($"the object provided is unrecognized (must be of type Status): couldn't get version/kind; json parse "
                    + $"error: {e.Message}"));
        }
    }

    /// <summary>Decodes a body of a built-in kind that is not stored, such as an Eviction. Unknown fields are dropped.</summary>
    /// <exception cref="StatusException">400 in upstream's words: not a JSON object, or a value of the wrong type.</exception>
    public static JsonObject ParseTyped(byte[] json, string apiVersion, string kind)
    {
        TypeSchema? schema = SchemaOf(apiVersion, kind);
        Check.That(schema is not null);
        ObjectDecoder.Decode(json, schema, out JsonObject decoded, out _);
        return decoded;
    }

    /// <summary>Parses a JSON object from another program. For duplicate keys the last value wins, as in Go.</summary>
    /// <exception cref="JsonException">Not a JSON object, or nested too deep.</exception>
    public static JsonObject ParseForeign(ReadOnlySpan<byte> json) =>
        NodeOf(JsonElement.Parse(json, new JsonDocumentOptions { MaxDepth = JsonDepth.Inner })) as JsonObject
            ?? throw new JsonException("a JSON object is expected");

    /// <summary>
    /// Converts YAML to JSON. Valid JSON is returned unchanged; a YAML flow mapping that only starts like JSON is converted.
    /// </summary>
    public static byte[] YamlToJson(byte[] body, out List<string> repeated)
    {
        repeated = [];
        int at = body.AsSpan().IndexOfAnyExcept(" \t\r\n"u8);
        if (at >= 0 && body[at] == (byte)'{' && IsJson(body))
        {
            return body;
        }

        return Kapell.Machinery.Yaml.YamlToJson.ToUtf8(body, out repeated);
    }

    private static JsonNode? NodeOf(JsonElement element)
    {
        if (element.ValueKind != JsonValueKind.Object)
        {
            return element.ValueKind == JsonValueKind.Array ? new JsonArray([.. element.EnumerateArray().Select(NodeOf)])
                : JsonValue.Create(element);
        }

        JsonObject fields = [];
        foreach (JsonProperty field in element.EnumerateObject())
        {
            fields[field.Name] = NodeOf(field.Value);
        }

        return fields;
    }

    private static bool IsJson(byte[] body)
    {
        try
        {
            Utf8JsonReader reader = new(body, new JsonReaderOptions { MaxDepth = ObjectDecoder.DepthMax });
            while (reader.Read())
            {
            }

            return true;
        }
        catch (JsonException)
        {
            return false;
        }
    }

    private static byte[] ProtobufToJson(byte[] body)
    {
        try
        {
            return ProtobufDecoder.ToJson(body, SchemaOf);
        }
        catch (WireFormatException e)
        {
            throw new StatusException(Status.BadRequest("the object provided is unrecognized: " + e.Message));
        }
    }

    // DeleteOptions is a single type that clients send under the apiVersion of any group.
    public static TypeSchema? SchemaOf(string apiVersion, string kind) => kind == "DeleteOptions"
        ? BuiltinSchemas.Set.Find("io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions")
        : BuiltinSchemas.Set.Find(GroupVersionKind.Of(apiVersion, kind));

    private static StatusException TooLarge() => new(Status.TooLarge($"Request entity too large: limit is {BytesMax}"));
}
