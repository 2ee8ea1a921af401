using System.Text.Json.Nodes;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>Reads and writes the JSON bodies of endpoints that are not stored objects.</summary>
internal static class EndpointJson
{
    /// <summary>Reads the body as an object of the given kind. A missing kind or apiVersion is filled in.</summary>
    public static async Task<JsonObject> ReadAsync(HttpContext context, string apiVersion, string kind, CancellationToken cancellation)
    {
        byte[] body = RequestBodies.ToJson(await RequestBodies.ReadAsync(context.Request, cancellation),
            RequestBodies.MediaType(context.Request));
        JsonObject json = RequestBodies.ParseTyped(body, apiVersion, kind);
        string group = apiVersion.Contains('/', StringComparison.Ordinal) ? apiVersion.Split('/')[0] : "";
        string sentKind = json.Text("kind");
        string sentVersion = json.Text("apiVersion");
        string sentGroup = sentVersion.Contains('/', StringComparison.Ordinal) ? sentVersion.Split('/')[0] : "";
        if ((sentKind.Length > 0 && sentKind != kind) || (sentVersion.Length > 0 && sentGroup != group))
        {
            throw new StatusException(Status.BadRequest(
                $"the kind in the request body ({sentVersion}, Kind={sentKind}) does not match the expected kind ({apiVersion}, "
                    + $"Kind={kind})"));
        }

        json["apiVersion"] = apiVersion;
        json["kind"] = kind;
        return json;
    }

    public static Task WriteAsync(HttpContext context, int code, JsonNode json, CancellationToken cancellation) =>
        Responses.WriteAsync(context, code, json, OutputFormat.Negotiate(context.Request, static (_, _) => false, hasProtobuf: true),
            cancellation);

    public static Task WriteSuccessAsync(HttpContext context, CancellationToken cancellation) => WriteAsync(
        context, 201,
        new JsonObject { ["kind"] = "Status", ["apiVersion"] = "v1", ["metadata"] = new JsonObject(), ["status"] = "Success",
            ["code"] = 201 },
        cancellation);
}
