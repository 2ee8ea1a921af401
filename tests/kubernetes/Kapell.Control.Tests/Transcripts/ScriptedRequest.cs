using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.ApiServer.Registry;

namespace Kapell.Control.Tests.Transcripts;

/// <summary>A request of a transcript: <c>VERB PATH [+Header=value ...] [body] [=&gt; fields]</c>.</summary>
internal sealed partial record ScriptedRequest(string Verb, string Method, string Path, byte[] Body, string Fields)
{
    private static readonly ResourceDefinition[] Kinds = [.. BuiltinResources.All, .. BuiltinResources.Beta];

    public List<(string Name, string Value)> Headers { get; private init; } = [];

    /// <summary>The path of the object that the request is about, if the step names it in the short form.</summary>
    public string? Target { get; private init; }

    public static ScriptedRequest Admin(string method, string path, string body = "") =>
        new(method, method, path, Encoding.UTF8.GetBytes(body), "")
        {
            Headers = [("Authorization", "Bearer admin"), ("Content-Type", "application/merge-patch+json")],
        };

    public static ScriptedRequest Parse(string verb, string text, string token)
    {
        string[] halves = text.Split(" => ", 2);
        (string place, string body) = Words.First(halves[0]);
        List<(string Name, string Value)> headers = [];
        while (body.StartsWith('+'))
        {
            (string header, body) = Words.First(body);
            string[] pair = header[1..].Split('=', 2);
            headers.Add((pair[0], pair[1].Replace("%20", " ", StringComparison.Ordinal)));
        }

        (string method, string name, string value) = MethodOf(verb);
        (string Name, string Value)[] usual = [(name, value), ("Authorization", token.Length > 0 ? "Bearer " + token : "")];
        headers.AddRange([.. usual.Where(u => u.Value.Length > 0 && !headers.Exists(h => h.Name == u.Name))]);
        string fields = halves.ElementAtOrDefault(1) ?? (verb == "TABLE" ? "rows.cells" : "");
        if (Short().Match(place) is not { Success: true } parts)
        {
            return new ScriptedRequest(verb, method, place, Words.Body(body), fields) { Headers = headers };
        }

        string collection = CollectionOf(parts), rest = parts.Groups["rest"].Value, query = parts.Groups["query"].Value;
        query += verb is "TRY" or "TRYPATCH" ? (query.Length > 0 ? "&" : "?") + "dryRun=All" : "";
        if (verb is "CREATE" or "GIVEN" or "TRY")
        {
            JsonNode named = new JsonObject { ["metadata"] = new JsonObject { ["name"] = rest[1..] } };
            byte[] whole = Encoding.UTF8.GetBytes((body.Length > 0 ? Flow.Merge(named, Flow.Parse(body))! : named).ToJsonString());
            return new ScriptedRequest(verb, method, collection + query, whole, fields) { Headers = headers, Target = collection + rest };
        }

        return new ScriptedRequest(verb, method, collection + rest + query, Words.Body(body), fields)
        {
            Headers = headers, Target = rest.Length > 0 ? collection + rest : null,
        };
    }

    private static (string Method, string Header, string Value) MethodOf(string verb) => verb switch
    {
        "CREATE" or "GIVEN" or "TRY" => ("POST", "Content-Type", "application/json"),
        "PATCH" or "TRYPATCH" => ("PATCH", "Content-Type", "application/merge-patch+json"),
        "JSONPATCH" => ("PATCH", "Content-Type", "application/json-patch+json"),
        "STRATEGIC" => ("PATCH", "Content-Type", "application/strategic-merge-patch+json"),
        "APPLY" => ("PATCH", "Content-Type", "application/apply-patch+yaml"),
        "TABLE" => ("GET", "Accept", "application/json;as=Table;v=v1;g=meta.k8s.io"),
        _ => (verb, "", ""),
    };

    private static string CollectionOf(Match parts)
    {
        string[] names = parts.Groups["resource"].Value.Split('.', 3);
        ResourceDefinition? kind = names.Length == 1 ? Kinds.First(k => k.Plural == names[0]) : null;
        string version = kind?.Version ?? names[1], group = kind?.Group ?? names.ElementAtOrDefault(2) ?? "";
        string ns = parts.Groups["ns"].Success ? parts.Groups["ns"].Value : kind is { Namespaced: false } ? "" : "default";
        return $"{(group.Length > 0 ? "/apis/" + group : "/api")}/{version}{(ns.Length > 0 ? "/namespaces/" + ns : "")}/{names[0]}";
    }

    /// <summary><c>[namespace:]plural[.version.group][/name[/subresource]][?query]</c>; an empty namespace means none.</summary>
    [GeneratedRegex(@"^((?<ns>[\w-]*):)?(?<resource>[\w.-]+)(?<rest>/[^?]*)?(?<query>\?.*)?$")]
    private static partial Regex Short();
}
