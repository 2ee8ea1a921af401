using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Machinery;

namespace Kapell.Kinds;

/// <summary>The columns and cells of a resource's Table; Name and Age if its definition declares none.</summary>
/// <remarks>Kubernetes: k8s.io/apiserver/pkg/registry/rest/table.go</remarks>
internal static class TableColumns
{
    private static readonly PrinterColumn[] Default =
    [
        new("Name", "string", "The object's metadata.name.", 0, "name"),
        new("Age", "string", "Time since metadata.creationTimestamp."),
    ];

    public static JsonArray Definitions(ResourceDefinition definition)
    {
        JsonArray columns = [];
        foreach (PrinterColumn column in definition.Columns ?? Default)
        {
            columns.Add((JsonNode)new JsonObject
            {
                ["name"] = column.Name, ["type"] = column.Type,
                ["format"] = column.Format.Length == 0 && column.Name == "Name" ? "name" : column.Format,
                ["description"] = column.Description, ["priority"] = column.Priority,
            });
        }

        return columns;
    }

    public static JsonArray Cells(ResourceDefinition definition, JsonElement obj, DateTimeOffset now) =>
        JsonNode.Parse(JsonBytes.Of(Row(definition, obj, now), Write))!.AsArray();

    /// <summary>Returns the cells of an unparsed object as a JSON array.</summary>
    /// <param name="metadata">The object's metadata, if printing has found it; otherwise empty.</param>
    public static byte[] Cells(ResourceDefinition definition, ReadOnlyMemory<byte> json, DateTimeOffset now,
        out ReadOnlySpan<byte> metadata)
    {
        if (definition.RawRow is { } row)
        {
            return JsonBytes.Of(row(json, now, out metadata), Write);
        }

        metadata = default;

        // Only a custom column can show managedFields.
        KubeObject whole = KubeObject.Sharing(json.ToArray());
        return JsonBytes.Of(Row(definition, definition.Custom is null ? whole.WithoutManagedFields().Root : whole.Root, now), Write);
    }

    private static object?[] Row(ResourceDefinition definition, JsonElement obj, DateTimeOffset now) =>
        definition.Row is { } row && definition.Columns is not null
            ? row(obj, now)
            : [obj.Get("metadata").Text("name"), HumanDuration.Age(obj, now)];

    private static void Write(object?[] cells, Utf8JsonWriter json)
    {
        json.WriteStartArray();
        foreach (object? cell in cells)
        {
            switch (cell)
            {
                case null:
                    json.WriteNullValue();
                    break;
                case long number:
                    json.WriteNumberValue(number);
                    break;
                case int number:
                    json.WriteNumberValue(number);
                    break;
                case bool flag:
                    json.WriteBooleanValue(flag);
                    break;
                case JsonNode node:
                    node.WriteTo(json);
                    break;
                default:
                    json.WriteStringValue(cell.ToString() ?? "");
                    break;
            }
        }

        json.WriteEndArray();
    }
}
