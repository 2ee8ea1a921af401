using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Machinery;
using Kapell.Machinery.Structural;

namespace Kapell.Kinds.CustomResources;

/// <summary>The additionalPrinterColumns that a CRD declares for <c>kubectl get</c>.</summary>
/// <remarks>Kubernetes: k8s.io/apiextensions-apiserver/pkg/registry/customresource/tableconvertor</remarks>
internal static class CustomColumns
{
    /// <summary>Returns the columns after Name; Age alone if the version declares none.</summary>
    public static IReadOnlyList<(PrinterColumn Column, SimpleJsonPath Path)> Of(JsonObject version)
    {
        (PrinterColumn, SimpleJsonPath)[] declared =
        [
            .. version.Items("additionalPrinterColumns").Where(static c => SimpleJsonPath.IsValid(c.Text("jsonPath"))).Select(c => (
                new PrinterColumn(c.Text("name"), c.Text("type"),
                    c.Text("description") is { Length: > 0 } text ? text : Describe(c.Text("jsonPath")),
                    (int)c.Long("priority"), c.Text("format")),
                SimpleJsonPath.Parse(c.Text("jsonPath")))),
        ];
        return declared.Length > 0 ? declared
            : [(new PrinterColumn("Age", "date", "Time since the server created the object."),
                SimpleJsonPath.Parse(".metadata.creationTimestamp"))];
    }

    public static object? Cell(JsonElement obj, PrinterColumn column, SimpleJsonPath path, DateTimeOffset now)
    {
        IReadOnlyList<JsonElement> found = path.Find(obj);
        if (found.Count == 0 || found[0].ValueKind == JsonValueKind.Null)
        {
            return null;
        }

        JsonElement value = found[0];
        return column.Type switch
        {
            "integer" => value.ValueKind == JsonValueKind.Number ? (value.TryGetInt64(out long number) ? number : (long)value.GetDouble())
                : null,
            "number" => value.ValueKind == JsonValueKind.Number ? JsonValue.Create(value.Clone()) : null,
            "boolean" => value.ValueKind is JsonValueKind.True or JsonValueKind.False ? value.GetBoolean() : null,
            "date" => value.ValueKind == JsonValueKind.String ? Age(value.GetString()!, now) : null,
            _ when value.ValueKind == JsonValueKind.Object => Printed(JsonObject.Create(value)),
            _ when value.ValueKind == JsonValueKind.Array => Printed(JsonArray.Create(value)),
            _ => SimpleJsonPath.TextOf(value),
        };
    }

    private static string Age(string time, DateTimeOffset now) =>
        time.Length == 0 || KubeTime.TryParse(time, out _) ? HumanDuration.Since(time, now) : "<invalid>";

    // Go's JSON escapes the characters of HTML.
    private static string Printed(JsonNode? value) => Encoding.UTF8.GetString(JsonBytes.Of(JsonOrder.Sorted(value)!))
        .Replace("&", @"\u0026").Replace("<", @"\u003c").Replace(">", @"\u003e");

    private static string Describe(string path) => $"The value at {path}";
}
