using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Differential.Api;

/// <summary>One node of an OpenAPI v3 document, with its reference resolved.</summary>
internal sealed class Schema
{
    private readonly JsonObject _node;
    private readonly JsonObject? _referenced;
    private readonly JsonObject _components;

    public Schema(JsonNode? node, JsonObject components)
    {
        _node = node as JsonObject ?? [];
        _components = components;
        string reference = (_node.Items("allOf").FirstOrDefault() ?? _node).Text("$ref").Split('/')[^1];
        _referenced = components.Object(reference);
        Name = _node.Bool("x-kubernetes-int-or-string") ? "IntOrString" : reference.Split('.')[^1];
    }

    /// <summary>The referenced type's short name, such as <c>Quantity</c>; empty for an inline schema.</summary>
    public string Name { get; }

    public string? Type => this["type"].AsText();

    public IReadOnlyList<string> Properties => [.. (this["properties"] as JsonObject ?? []).Select(static p => p.Key)];

    public Schema Items => new(this["items"], _components);

    public JsonNode? this[string keyword] => _node[keyword] ?? _referenced?[keyword];

    public static Schema OfKind(string kind, JsonObject components) => new(
        components.First(type => type.Value.Items("x-kubernetes-group-version-kind").Any(k => k.Text("kind") == kind)).Value, components);

    public IReadOnlyList<string> Texts(string keyword) => [.. _node.Texts(keyword), .. _referenced.Texts(keyword)];

    public Schema Child(string name) => new(this["properties"]?[name] ?? this["additionalProperties"], _components);
}
