using System.Text.Json.Nodes;

namespace Kapell.Machinery.Structural;

/// <summary>Applies the defaults of a structural schema to a custom resource.</summary>
/// <remarks>Kubernetes: k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class Defaulting
{
    /// <summary>Sets defaults in place. A null in a field that is not nullable is treated as absent.</summary>
    public static void Apply(JsonNode? node, StructuralSchema schema)
    {
        if (node is JsonArray list && schema.Items is { } items)
        {
            foreach (JsonNode? item in list)
            {
                Apply(item, items);
            }
        }
        else if (node is JsonObject map)
        {
            foreach ((string name, StructuralSchema child) in schema.Properties)
            {
                if (map[name] is not null || (map.ContainsKey(name) && child.Nullable))
                {
                    continue;
                }

                if (child.Default is { } value)
                {
                    map[name] = value.DeepClone();
                }
                else
                {
                    map.Remove(name);
                }
            }

            foreach ((string name, JsonNode? value) in map.ToArray())
            {
                if (value is not null && schema.Property(name) is { } child)
                {
                    Apply(value, child);
                }
            }
        }
    }
}
