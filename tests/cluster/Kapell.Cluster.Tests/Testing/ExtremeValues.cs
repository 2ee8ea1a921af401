using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;

namespace Kapell.Cluster.Tests.Testing;

/// <summary>Generates variants of a valid document: each sets one number or time field of the schema to a limit of its type.</summary>
internal static class ExtremeValues
{
    private const int DepthMax = 7;

    /// <summary>Returns the variants of a valid document, each with the path of the changed field.</summary>
    /// <param name="part"><c>spec</c> or <c>status</c>.</param>
    /// <param name="skipped">Fields to leave alone, because extreme values would only create huge numbers of objects.</param>
    public static IEnumerable<(string Path, JsonObject Document)> Of(JsonObject sound, TypeSchema type, string part,
        IReadOnlySet<string> skipped)
    {
        foreach (FieldSchema field in type.Fields.Where(f => f.Name == part))
        {
            foreach ((string[] path, ValueKind kind) in Leaves([field.Name], field.Value, 0))
            {
                if (skipped.Contains(path[^1]))
                {
                    continue;
                }

                foreach (JsonNode value in ValuesOf(kind))
                {
                    JsonObject changed = sound.DeepClone().AsObject();
                    Put(changed, path, value);
                    yield return ($"{string.Join('.', path)}={value.ToJsonString()}", changed);
                }
            }
        }
    }

    private static IEnumerable<(string[] Path, ValueKind Kind)> Leaves(string[] path, ValueSchema value, int depth)
    {
        return value.Kind switch
        {
            ValueKind.Object when depth < DepthMax => value.Type!.Fields.SelectMany(f => Leaves([.. path, f.Name], f.Value, depth + 1)),
            ValueKind.List when value.Items is { } items => Leaves([.. path, "0"], items, depth),
            ValueKind.Int32 or ValueKind.Int64 or ValueKind.Time or ValueKind.MicroTime or ValueKind.Quantity
                or ValueKind.IntOrString => [(path, value.Kind)],
            _ => [],
        };
    }

    private static JsonNode[] ValuesOf(ValueKind kind) => kind switch
    {
        ValueKind.Int32 => [0, int.MaxValue],
        ValueKind.Int64 => [0, long.MaxValue],
        ValueKind.Time => ["0001-01-01T00:00:01Z", "9999-12-31T23:59:59Z"],
        ValueKind.MicroTime => ["0001-01-01T00:00:01.000000Z", "9999-12-31T23:59:59.999999Z"],
        ValueKind.Quantity => ["9223372036854775807", "1e300"],
        _ => [int.MaxValue, "2147483647%"],
    };

    private static void Put(JsonObject document, string[] path, JsonNode value)
    {
        JsonNode at = document;
        for (int i = 0; i < path.Length - 1; i++)
        {
            JsonNode? next = at is JsonArray list ? list.Count > 0 ? list[0] : null : at[path[i]];
            if (next is null)
            {
                next = path[i + 1] == "0" ? new JsonArray() : new JsonObject();
                Set(at, path[i], next);
            }

            at = next;
        }

        Set(at, path[^1], value);
    }

    private static void Set(JsonNode at, string name, JsonNode value)
    {
        if (at is JsonArray list)
        {
            list.Clear();
            list.Add(value);
        }
        else
        {
            at[name] = value;
        }
    }
}
