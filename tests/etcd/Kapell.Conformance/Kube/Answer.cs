using System.Text.Json.Nodes;
using Xunit;

namespace Kapell.Conformance.Kube;

/// <summary>A response of the API server, with assertions on it.</summary>
internal sealed record Answer(int Code, string Body, IReadOnlyDictionary<string, string[]> Headers, string Request)
{
    private JsonNode? _json;

    public JsonNode Json => _json ??= JsonNode.Parse(Body) ?? throw new InvalidOperationException("null");

    /// <summary>The text at a dotted path (<c>items.0.metadata.name</c>), or an empty string if the path does not exist.</summary>
    public string this[string path] => At(path)?.ToString() ?? "";

    public string[] Warnings => Headers.TryGetValue("Warning", out string[]? found) ? found : [];

    public string Version => this["metadata.resourceVersion"];

    public JsonNode? At(string path) => At(Json, path);

    public static JsonNode? At(JsonNode? node, string path)
    {
        foreach (string step in path.Split('.'))
        {
            node = node switch
            {
                JsonObject o => o[step.Replace('~', '.')],
                JsonArray a when int.TryParse(step, out int i) => i < a.Count ? a[i] : null,
                _ => null,
            };
        }

        return node;
    }

    public string[] Names() => [.. (At("items") as JsonArray ?? []).Select(i => (string)i!["metadata"]!["name"]!)];

    /// <summary>Asserts the HTTP status code and returns this response.</summary>
    public Answer Is(int code)
    {
        Assert.True(Code == code, $"{Request}: {code} wanted, {Code} came: {Body}");
        return this;
    }

    /// <summary>Asserts a failure Status with exactly this code, reason and message.</summary>
    public Answer Fails(int code, string reason, string message)
    {
        Is(code);
        Assert.Equal("Status", this["kind"]);
        Assert.Equal("v1", this["apiVersion"]);
        Assert.Equal("Failure", this["status"]);
        Assert.Equal(message, this["message"]);
        Assert.Equal(reason, this["reason"]);
        Assert.Equal(code.ToString(), this["code"]);
        return this;
    }

    /// <summary>Asserts the object named in the Status details. An empty string means that the field must be absent.</summary>
    public Answer About(string kind, string group, string name)
    {
        Assert.Equal((kind, group, name), (this["details.kind"], this["details.group"], this["details.name"]));
        return this;
    }

    /// <summary>Asserts exactly these Status causes in order, each written as <c>reason|field|message</c>.</summary>
    public Answer Because(params string[] causes)
    {
        string[] found = [.. (At("details.causes") as JsonArray ?? []).Select(c => $"{c!["reason"]}|{c["field"]}|{c["message"]}")];
        Assert.Equal(causes, found);
        return this;
    }
}
