using System.Text.Json.Nodes;

namespace Kapell.Machinery.Structural;

/// <summary>Removes the fields of a custom resource that its schema does not declare.</summary>
/// <remarks>Kubernetes: k8s.io/apiextensions-apiserver/pkg/apiserver/schema/pruning</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class Pruning
{
    private const int ReportedMax = 100;

    private static readonly string[] MetadataFields =
    [
        "name", "generateName", "namespace", "selfLink", "uid", "resourceVersion", "generation", "creationTimestamp", "deletionTimestamp",
        "deletionGracePeriodSeconds", "labels", "annotations", "ownerReferences", "finalizers", "managedFields",
    ];

    /// <summary>Removes undeclared fields in place.</summary>
    /// <returns>The paths of up to 100 removed fields, such as <c>spec.foo</c> or <c>spec.list[0].bar</c>.</returns>
    public static List<string> Prune(JsonObject obj, StructuralSchema schema)
    {
        List<string> removed = [];
        Prune(obj, schema, "", isObject: true, removed);
        return removed;
    }

    /// <summary>True if pruning would remove a field from a value below the root.</summary>
    internal static bool WouldChange(JsonNode value, StructuralSchema schema)
    {
        List<string> removed = [];
        Prune(value.DeepClone(), schema, "", isObject: false, removed);
        return removed.Count > 0;
    }

    /// <param name="keepsUnknown">True for the items of a list that preserves unknown fields.</param>
    private static void Prune(
        JsonNode? node, StructuralSchema schema, string path, bool isObject, List<string> removed, bool keepsUnknown = false)
    {
        keepsUnknown |= schema.PreservesUnknown;
        if (node is JsonArray list && schema.Items is { } items)
        {
            for (int i = 0; i < list.Count; i++)
            {
                Prune(list[i], items, $"{path}[{i}]", items.IsEmbedded, removed, keepsUnknown);
            }
        }
        else if (node is JsonObject map)
        {
            Fields(map, schema, path, isObject || schema.IsEmbedded, removed, keepsUnknown);
        }
    }

    private static void Fields(JsonObject map, StructuralSchema schema, string path, bool isObject, List<string> removed, bool keepsUnknown)
    {
        List<string>? unknown = null;
        foreach ((string name, JsonNode? value) in map)
        {
            // apiVersion, kind and metadata are never pruned from a Kubernetes object, even if its schema omits them.
            if (isObject && name is "apiVersion" or "kind" or "metadata")
            {
                // The root's metadata has been decoded as ObjectMeta already; an embedded object's has not.
                if (name == "metadata" && path.Length > 0 && value is JsonObject metadata)
                {
                    EmbeddedMetadata(metadata, path, removed);
                }

                continue;
            }

            string at = path.Length == 0 ? name : path + "." + name;
            if (schema.Property(name) is { } child)
            {
                Prune(value, child, at, isObject: false, removed);
            }
            else if (!keepsUnknown && !schema.AllowsAnyProperty)
            {
                (unknown ??= []).Add(name);
                if (removed.Count < ReportedMax)
                {
                    removed.Add(at);
                }
            }
        }

        map.RemoveAll(unknown);
    }

    private static void EmbeddedMetadata(JsonObject metadata, string path, List<string> removed)
    {
        List<string> unknown = [.. metadata.Select(static field => field.Key).Except(MetadataFields)];
        metadata.RemoveAll(unknown);
        removed.AddRange(unknown.Take(ReportedMax - removed.Count).Select(name => $"{path}.metadata.{name}"));
    }
}
