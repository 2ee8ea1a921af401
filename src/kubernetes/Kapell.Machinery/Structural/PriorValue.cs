using System.Text.Json.Nodes;

namespace Kapell.Machinery.Structural;

/// <summary>The stored value at one place of a custom resource. An update may keep it although the schema has become stricter.</summary>
/// <remarks>Kubernetes: k8s.io/apiserver/pkg/cel/common CorrelatedObject</remarks>
internal sealed class PriorValue(JsonNode? old, StructuralSchema schema)
{
    private ILookup<string?, JsonNode?>? _items;

    /// <summary>Returns the prior value of a field; null if it was absent, or has no schema.</summary>
    public PriorValue? OfField(string name) =>
        old is JsonObject fields && fields.TryGetPropertyValue(name, out JsonNode? value) && schema.Property(name) is { } child
            ? new PriorValue(value, child) : null;

    /// <summary>Returns the first prior item with the same keys. Only the items of a list of type map have one.</summary>
    public PriorValue? OfItem(JsonNode? item)
    {
        if (old is not JsonArray list || schema is not { ListType: "map", Items: { } items } || KeyOf(item) is not { } key)
        {
            return null;
        }

        _items ??= list.ToLookup(KeyOf);
        return _items[key].FirstOrDefault() is { } found ? new PriorValue(found, items) : null;
    }

    /// <summary>True if the value is unchanged. A list of type map may be reordered; a field without a schema counts as changed.</summary>
    public bool Matches(JsonNode? value) => (value, old) switch
    {
        (JsonObject now, JsonObject before) => now.Count == before.Count && now.All(f => OfField(f.Key)?.Matches(f.Value) == true),
        (JsonArray now, JsonArray before) when schema.ListType == "map" =>
            now.Count == before.Count && now.All(item => OfItem(item)?.Matches(item) == true),
        _ => JsonNode.DeepEquals(value, old),
    };

    private string? KeyOf(JsonNode? item) => item is JsonObject fields && schema.ListMapKeys.All(name => fields[name] is JsonValue)
        ? string.Join(',', schema.ListMapKeys.Select(name => fields[name]!.ToJsonString())) : null;
}
