using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace Kapell.Autoscaler.Status;

/// <summary>Writes JSON as block-style YAML. Strings are always quoted, so that none is parsed as another type.</summary>
internal static class BlockYaml
{
    public static string Write(JsonObject root)
    {
        StringBuilder text = new();
        Fields(text, root, "");
        return text.ToString();
    }

    private static void Fields(StringBuilder text, JsonObject from, string indent)
    {
        foreach ((string name, JsonNode? value) in from)
        {
            text.Append(indent).Append(name).Append(':');
            Value(text, value, indent);
            indent = indent.Replace('-', ' '); // only the first field of a list item has the dash
        }
    }

    private static void Value(StringBuilder text, JsonNode? value, string indent)
    {
        string deeper = indent.Replace('-', ' ') + "  ";
        switch (value)
        {
            case JsonObject { Count: > 0 } fields:
                text.Append('\n');
                Fields(text, fields, deeper);
                break;
            case JsonArray { Count: > 0 } items:
                text.Append('\n');
                foreach (JsonObject item in items.OfType<JsonObject>())
                {
                    Fields(text, item, indent.Replace('-', ' ') + "- ");
                }

                break;
            default:
                text.Append(' ').Append(value is null ? "null" : value is JsonValue ? Scalar(value) : value.ToJsonString()).Append('\n');
                break;
        }
    }

    private static string Scalar(JsonNode value) =>
        value.GetValueKind() == JsonValueKind.String ? '"' + JsonEncodedText.Encode((string)value!).ToString() + '"' : value.ToJsonString();
}
