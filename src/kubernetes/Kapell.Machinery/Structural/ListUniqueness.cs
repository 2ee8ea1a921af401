using System.Text.Json.Nodes;

namespace Kapell.Machinery.Structural;

/// <summary>Finds the duplicates in a custom resource's lists of type set and map.</summary>
/// <remarks>Kubernetes: k8s.io/apiextensions-apiserver/pkg/apiserver/schema/listtype</remarks>
internal static class ListUniqueness
{
    private const int FaultsMax = 100;

    /// <param name="old">The stored object, or null. As upstream, one duplicate anywhere in it excuses all.</param>
    public static List<FieldError> Validate(JsonNode? value, StructuralSchema schema, FieldPath path, JsonNode? old)
    {
        List<FieldError> errors = [];
        Check(value, schema, path, errors);
        return errors.Count > 0 && Validate(old, schema, path, null).Count > 0 ? [] : errors;
    }

    private static void Check(JsonNode? value, StructuralSchema? schema, FieldPath path, List<FieldError> errors)
    {
        if (schema is not { HasUniqueLists: true })
        {
            return;
        }

        if (value is JsonObject fields)
        {
            foreach ((string name, JsonNode? child) in fields)
            {
                Check(child, schema.Property(name), path == FieldPath.Root ? FieldPath.New(name) : path.Child(name), errors);
            }
        }
        else if (value is JsonArray list)
        {
            HashSet<string> seen = new(StringComparer.Ordinal);
            for (int i = 0; i < list.Count && errors.Count < FaultsMax; i++)
            {
                bool hasKeys = schema.ListType == "map" && list[i] is JsonObject;
                JsonNode? key = hasKeys ? KeysOf(list[i]!, schema) : list[i];
                if ((hasKeys || schema.ListType == "set") && !seen.Add(JsonOrder.Sorted(key)?.ToJsonString() ?? "null"))
                {
                    errors.Add(FieldError.Duplicate(path.Index(i), key));
                }

                Check(list[i], schema.Items, path.Index(i), errors);
            }
        }
    }

    private static JsonObject KeysOf(JsonNode item, StructuralSchema list)
    {
        JsonObject keys = [];
        foreach (string name in list.ListMapKeys)
        {
            keys[name] = (item[name] ?? list.Items?.Properties.GetValueOrDefault(name)?.Default)?.DeepClone();
        }

        return keys;
    }
}
