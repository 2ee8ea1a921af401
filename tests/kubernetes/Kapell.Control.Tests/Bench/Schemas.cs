using System.Text.Json.Nodes;

namespace Kapell.Control.Tests.Bench;

/// <summary>The OpenAPI schemas of a server, used to find the fields that a sample object does not set.</summary>
internal sealed class Schemas(JsonObject all)
{
    private const string Prefix = "#/components/schemas/";

    /// <summary>Returns the path of an API version's OpenAPI v3 document, whose <c>components.schemas</c> this class reads.</summary>
    public static string PathOf(string apiVersion) =>
        $"/openapi/v3/{(apiVersion.Contains('/', StringComparison.Ordinal) ? "apis" : "api")}/{apiVersion}";

    public JsonObject? Of(string apiVersion, string kind) => all.Select(static p => p.Value!.AsObject()).FirstOrDefault(s =>
        s["x-kubernetes-group-version-kind"] is JsonArray { Count: 1 } kinds && kinds[0]!["kind"]!.GetValue<string>() == kind
        && $"{kinds[0]!["group"]}/{kinds[0]!["version"]}".TrimStart('/') == apiVersion);

    /// <summary>Resolves a schema's <c>$ref</c>.</summary>
    public JsonObject? Resolve(JsonNode? schema)
    {
        string? reference = schema?["$ref"]?.GetValue<string>() ?? (schema?["allOf"] as JsonArray)?[0]?["$ref"]?.GetValue<string>();
        return reference is null ? schema as JsonObject : all[reference[Prefix.Length..]] as JsonObject;
    }

    public JsonObject? Property(JsonObject? of, string name) =>
        Resolve((of?["properties"] as JsonObject)?[name] ?? of?["additionalProperties"] as JsonObject);

    public JsonObject? Items(JsonObject? of) => Resolve(of?["items"]);
}
