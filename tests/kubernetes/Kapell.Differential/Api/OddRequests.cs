using System.Text.Json.Nodes;

namespace Kapell.Differential.Api;

/// <summary>A request about one object.</summary>
/// <param name="Suffix">The subresource and the query, which follow the object's URL.</param>
/// <param name="Body">JSON, sent exactly as written; null for none.</param>
internal sealed record OddRequest(string Method, string Suffix, string? Body = null);

/// <summary>Requests that delete or grant, with a value of each JSON type in each option, as loosely typed scripts send them.</summary>
internal static class OddRequests
{
    /// <summary>Stands for the object's name in a body.</summary>
    public const string Name = "NAME";

    private static readonly string[] Values =
        ["null", "true", "1", "3600.0", "1e30", "\"\"", "\"3600\"", "\"All\"", "[]", "[null]", "[\"\"]", "[1]", "[\"All\"]", "{}"];

    private static readonly string[] DeleteOptions =
    [
        "kind", "gracePeriodSeconds", "orphanDependents", "propagationPolicy", "dryRun", "preconditions", "preconditions.uid",
        "preconditions.resourceVersion",
    ];

    private static readonly string[] TokenOptions =
        ["metadata.name", "metadata.namespace", "metadata.uid", "spec.audiences", "spec.expirationSeconds", "spec.boundObjectRef"];

    public static IEnumerable<OddRequest> OfPod()
    {
        foreach (string options in DeleteOptions.SelectMany(static path => Values.Select(value => With([], path, value))).Concat(Values))
        {
            yield return new OddRequest("DELETE", "", options);
            yield return new OddRequest("POST", "/eviction", With(Named(Name), "deleteOptions", options));
        }

        foreach (string parameter in DeleteOptions.Select(static path => path.Split('.')[^1]))
        {
            foreach (string value in (string[])["", "=", "=1", "=false", "=All", "=Orphan"])
            {
                yield return new OddRequest("DELETE", $"?{parameter}{value}");
            }
        }

        foreach (string query in (string[])["?dryRun", "?dryRun=", "?dryRun=All&dryRun="])
        {
            yield return new OddRequest("POST", "/eviction" + query, Named(Name).ToJsonString());
        }

        yield return new OddRequest("POST", "/eviction", With(Named(Name), "metadata.namespace", "\"another\""));
    }

    /// <summary>A finalizer that is misread as absent would be removed, and a deleted namespace would leave its objects behind.</summary>
    public static IEnumerable<OddRequest> OfNamespace() =>
    [
        .. Values.Select(value => new OddRequest("PUT", "/finalize", With(Named(Name), "spec", value))),
        .. Values.Select(value => new OddRequest("PUT", "/finalize", With(Named(Name), "spec.finalizers", value))),
        new("PUT", "/finalize", Named("another").ToJsonString()),
        new("PUT", "/finalize?dryRun", Named(Name).ToJsonString()),
    ];

    /// <summary>An option that is misread as absent would give a token for longer, for other audiences, or for another account.</summary>
    public static IEnumerable<OddRequest> OfServiceAccount() =>
        TokenOptions.SelectMany(static path => Values.Select(value => new OddRequest("POST", "/token", With([], path, value))));

    private static JsonObject Named(string name) => new() { ["metadata"] = new JsonObject { ["name"] = name } };

    private static string With(JsonObject body, string path, string value)
    {
        new Change([.. path.Split('.')], JsonNode.Parse(value)).ApplyTo(body);
        return body.ToJsonString();
    }
}
