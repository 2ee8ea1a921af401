using System.Text;
using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Client;

/// <summary>Turns answers of an API server into events and statuses. Pure functions over bytes.</summary>
internal static class ResponseReading
{
    private static readonly JsonReaderOptions ReaderOptions = new() { MaxDepth = JsonDepth.Inner };

    /// <summary>Parses one line of a watch. An ERROR event throws a <see cref="StatusException"/>.</summary>
    public static WatchEvent Event(byte[] line)
    {
        Utf8JsonReader reader = new(line, ReaderOptions);
        string type = "";
        ReadOnlyMemory<byte> body = default;
        Expect(ref reader, JsonTokenType.StartObject);
        while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
        {
            if (reader.ValueTextEquals("type"u8))
            {
                type = ReadText(ref reader);
            }
            else if (reader.ValueTextEquals("object"u8))
            {
                reader.Read();
                int start = (int)reader.TokenStartIndex;
                reader.Skip();
                body = line.AsMemory(start, (int)reader.BytesConsumed - start);
            }
            else
            {
                reader.Skip();
            }
        }

        KubeObject Object() => body.Span is [(byte)'{', ..] ? KubeObject.Sharing(body.ToArray())
            : throw new JsonException("a Kubernetes object is a JSON object");
        return type switch
        {
            "ADDED" => new WatchEvent(WatchEventType.Added, Object()),
            "MODIFIED" => new WatchEvent(WatchEventType.Modified, Object()),
            "DELETED" => new WatchEvent(WatchEventType.Deleted, Object()),
            "BOOKMARK" => new WatchEvent(WatchEventType.Bookmark, Object()),
            "ERROR" => throw new StatusException(StatusOf(body.Span, 500, "", new GroupResource("", ""), "")),
            _ => throw new JsonException($"unknown watch event type \"{type}\""),
        };
    }

    /// <summary>
    /// Parses the Status in an error response. For any other body, derives a Status from the HTTP code as client-go does.
    /// </summary>
    /// <remarks>Kubernetes: apimachinery/pkg/api/errors/errors.go NewGenericServerResponse</remarks>
    public static Status StatusOf(ReadOnlySpan<byte> utf8, int code, string verb, GroupResource resource, string name)
    {
        try
        {
            KubeObject body = new(utf8);
            if (body.Kind == "Status")
            {
                JsonElement details = body.Root.Get("details");
                return new Status
                {
                    Code = (int)body.Root.Long("code", code), Reason = body.Root.Text("reason"), Message = body.Root.Text("message"),
                    Name = details.Text("name"), Group = details.Text("group"), Kind = details.Text("kind"), Uid = details.Text("uid"),
                    Continue = body.Metadata.Text("continue"),
                    RetryAfterSeconds = (int)Math.Clamp(details.Long("retryAfterSeconds"), 0, int.MaxValue),
                    Causes = [.. details.Items("causes").Take(1000)
                        .Select(c => new StatusCause(c.Text("reason"), c.Text("message"), c.Text("field")))],
                };
            }
        }
        catch (JsonException)
        {
            // A body that is not JSON, such as a proxy's HTML page, gets the generic status below.
        }

        return Generic(utf8, code, verb, resource, name);
    }

    private static Status Generic(ReadOnlySpan<byte> body, int code, string verb, GroupResource resource, string name)
    {
        (string reason, string message) = code switch
        {
            400 => ("BadRequest", "the server rejected our request for an unknown reason"),
            401 => ("Unauthorized", "the server has asked for the client to provide credentials"),
            403 => ("Forbidden", Encoding.UTF8.GetString(body[..Math.Min(body.Length, 1024)])),
            404 => ("NotFound", "the server could not find the requested resource"),
            405 => ("MethodNotAllowed", "the server does not allow this method on the requested resource"),
            406 => ("NotAcceptable", "the server was unable to respond with a content type that the client supports"),
            409 => (verb == "POST" ? "AlreadyExists" : "Conflict", "the server reported a conflict"),
            410 => ("Gone", "the server no longer has the requested resource"),
            413 => ("RequestEntityTooLarge", "the server responded with the status code 413 but did not return more information"),
            415 => ("UnsupportedMediaType", "the server was unable to process the request with this content type"),
            422 => ("Invalid", "the server rejected our request due to an error in our request"),
            429 => ("TooManyRequests", "the server has received too many requests and has asked us to try again later"),
            503 => ("ServiceUnavailable", "the server is currently unable to handle the request"),
            504 => ("Timeout", "the server was unable to return a response in the time allotted, but may still be processing the request"),
            >= 500 => ("InternalError", $"an error on the server (\"{Snippet(body)}\") has prevented the request from succeeding"),
            _ => ("", $"the server responded with the status code {code} but did not return more information"),
        };
        if (verb.Length > 0 && resource.Resource.Length > 0)
        {
            message += $" ({verb.ToLowerInvariant()} {resource}{(name.Length > 0 ? " " + name : "")})";
        }

        return new Status { Code = code, Reason = reason, Message = message, Group = resource.Group, Kind = resource.Resource,
            Name = name };
    }

    private static string Snippet(ReadOnlySpan<byte> body) =>
        body.IsEmpty ? "unknown" : Encoding.UTF8.GetString(body[..Math.Min(body.Length, 256)]).Replace('\n', ' ').Trim();

    private static string ReadText(ref Utf8JsonReader reader)
    {
        reader.Read();
        if (reader.TokenType == JsonTokenType.String)
        {
            return reader.GetString()!;
        }

        reader.Skip();
        return "";
    }

    private static void Expect(ref Utf8JsonReader reader, JsonTokenType type)
    {
        if (!reader.Read() || reader.TokenType != type)
        {
            throw new JsonException("a JSON object is expected");
        }
    }
}
