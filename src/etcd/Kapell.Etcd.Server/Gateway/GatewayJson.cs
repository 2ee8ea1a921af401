using System.Buffers;
using System.Text.Encodings.Web;
using System.Text.Json;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Grpc.Core;
using Kapell.Base;

namespace Kapell.Etcd.Server.Gateway;

/// <summary>
/// Converts messages to and from JSON as etcd's gateway does: proto field names, bytes in base64, 64-bit numbers as strings, defaults
/// omitted.
/// </summary>
internal static class GatewayJson
{
    /// <summary>The maximum JSON nesting depth, as in Go.</summary>
    /// <remarks>Go: encoding/json/scanner.go</remarks>
    public const int DepthMax = 10_000;

    private static readonly JsonFormatter Formatter =
        new(JsonFormatter.Settings.Default.WithFormatDefaultValues(false).WithPreserveProtoFieldNames(true));

    private static readonly JsonWriterOptions AsGoWrites = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    /// <param name="json">One value, in UTF-8.</param>
    /// <exception cref="RpcException">The JSON is not a valid message of this type.</exception>
    public static IMessage Read(ReadOnlySpan<byte> json, MessageDescriptor type)
    {
        try
        {
            return MessageReader.Read(json, type);
        }
        catch (FormatException e)
        {
            throw new RpcException(new Status(StatusCode.InvalidArgument, e.Message));
        }
        catch (JsonException e)
        {
            throw new RpcException(new Status(StatusCode.InvalidArgument, WordsFor(json, e)));
        }
    }

    /// <summary>Returns the error text that Go's JSON decoder gives for an invalid first value.</summary>
    public static string WordsFor(ReadOnlySpan<byte> json, JsonException e) => GoJsonSyntax.FaultOfFirst(json) switch
    {
        GoJsonSyntax.EndOfInput => "unexpected EOF",
        { } fault => fault,
        null => e.Message,
    };

    /// <param name="wrapped">True for a stream response, which is wrapped in "result" and ends with a newline.</param>
    public static byte[] Write(IMessage message, bool wrapped)
    {
        using JsonDocument document = JsonDocument.Parse(Formatter.Format(message), new JsonDocumentOptions { MaxDepth = DepthMax });
        return Write(json =>
        {
            if (!wrapped)
            {
                document.WriteTo(json);
                return;
            }

            json.WriteStartObject();
            json.WritePropertyName("result");
            document.WriteTo(json);
            json.WriteEndObject();
        }, line: wrapped);
    }

    /// <summary>Encodes an error response with the fields of both grpc-gateway v1 and v2.</summary>
    public static byte[] Refusal(Status status) => Write(json =>
    {
        json.WriteStartObject();
        json.WriteString("error", status.Detail);
        json.WriteNumber("code", (int)status.StatusCode);
        json.WriteString("message", status.Detail);
        json.WriteEndObject();
    }, line: false);

    /// <summary>Encodes an error that occurs after a response stream has started.</summary>
    public static byte[] StreamRefusal(Status status) => Write(json =>
    {
        json.WriteStartObject();
        json.WriteStartObject("error");
        json.WriteNumber("grpc_code", (int)status.StatusCode);
        json.WriteNumber("http_code", StatusOf(status.StatusCode));
        json.WriteNumber("code", (int)status.StatusCode);
        json.WriteString("message", status.Detail);
        json.WriteString("http_status", Microsoft.AspNetCore.WebUtilities.ReasonPhrases.GetReasonPhrase(StatusOf(status.StatusCode)));
        json.WriteEndObject();
        json.WriteEndObject();
    }, line: true);

    /// <summary>Maps a gRPC status code to an HTTP status.</summary>
    /// <remarks>grpc-gateway: runtime/errors.go</remarks>
    public static int StatusOf(StatusCode code) => code switch
    {
        StatusCode.OK => 200,
        StatusCode.Cancelled => 499,
        StatusCode.InvalidArgument or StatusCode.FailedPrecondition or StatusCode.OutOfRange => 400,
        StatusCode.DeadlineExceeded => 504,
        StatusCode.NotFound => 404,
        StatusCode.AlreadyExists or StatusCode.Aborted => 409,
        StatusCode.PermissionDenied => 403,
        StatusCode.Unauthenticated => 401,
        StatusCode.ResourceExhausted => 429,
        StatusCode.Unimplemented => 501,
        StatusCode.Unavailable => 503,
        _ => 500,
    };

    private static byte[] Write(Action<Utf8JsonWriter> write, bool line)
    {
        ArrayBufferWriter<byte> bytes = new();
        using Utf8JsonWriter json = new(bytes, AsGoWrites);
        write(json);
        json.Flush();
        if (line)
        {
            bytes.Write("\n"u8);
        }

        return bytes.WrittenSpan.ToArray();
    }
}
