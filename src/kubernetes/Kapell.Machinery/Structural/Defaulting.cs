using System.Text.Json.Nodes;

namespace Kapell.Machinery.Structural;

/// <summary>Applies the defaults of a structural schema to a custom resource.</summary>
/// <remarks>Kubernetes: k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class Defaulting
{
    /// <summary>Sets defaults in place. A null in a field that is not nullable is treated as absent.</summary>
    public static void Apply(JsonNode? node, StructuralSchema schema) => Apply(node, schema, dropsNulls: true);

    /// <param name="dropsNulls">False to leave a null without a default for the validation to refuse, as after an apply.</param>
    internal static void Apply(JsonNode? node, StructuralSchema schema, bool dropsNulls)
    {
        if (node is JsonArray list && schema.Items is { } items)
        {
            for (int i = 0; i < list.Count; i++)
            {
                if (list[i] is null && !items.Nullable)
                {
                    list[i] = items.Default?.DeepClone();
                }

                Apply(list[i], items, dropsNulls);
            }
        }
        else if (node is JsonObject map)
        {
            ApplyToFields(map, schema, dropsNulls);
        }
    }

    private static void ApplyToFields(JsonObject map, StructuralSchema schema, bool dropsNulls)
    {
        foreach ((string name, StructuralSchema child) in schema.Properties)
        {
            if (child.Default is { } value && !map.ContainsKey(name))
            {
                map[name] = value.DeepClone();
            }
        }

        List<string>? nulls = null;
        for (int i = map.Count - 1; i >= 0; i--)
        {
            (string name, JsonNode? value) = map.GetAt(i);
            if (schema.Property(name) is not { } child || (value is null && child.Nullable))
            {
                continue;
            }

            if (value is null && child.Default is not null)
            {
                value = child.Default.DeepClone();
                map.SetAt(i, value);
            }
            else if (value is null && dropsNulls)
            {
                (nulls ??= []).Add(name);
            }

            Apply(value, child, dropsNulls);
        }

        map.RemoveAll(nulls);
    }
}
