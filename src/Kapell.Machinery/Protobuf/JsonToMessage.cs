using System.Runtime.InteropServices;
using System.Text.Json;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Protobuf;

/// <summary>
/// Writes a JSON object as the fields of a protobuf message; the reverse of <see cref="MessageToJson"/>. The JSON must fit the schema, as
/// that of a stored object does. Absent and null fields are not written, and Go reads them as zero.
/// </summary>
internal sealed class JsonToMessage(WireWriter wire)
{
    public void Fields(JsonElement json, WireNode node)
    {
        foreach ((int number, WireNode inner) in node.Inner)
        {
            if (inner.Field is not { } field)
            {
                int group = wire.Begin(number);
                Fields(json, inner);
                wire.End(group);
            }
            else if (json.TryGetProperty(field.Name, out JsonElement value) && value.ValueKind != JsonValueKind.Null)
            {
                Field(number, value, field.Value);
            }
        }
    }

    private void Field(int number, JsonElement value, ValueSchema schema)
    {
        switch (schema.Kind)
        {
            case ValueKind.List:
                foreach (JsonElement item in value.EnumerateArray())
                {
                    One(number, item, schema.Items!);
                }

                break;
            case ValueKind.Map:
                foreach (JsonProperty entry in value.EnumerateObject())
                {
                    int start = wire.Begin(number);
                    wire.Text(1, entry.Name);
                    One(2, entry.Value, schema.Items!);
                    wire.End(start);
                }

                break;
            default:
                One(number, value, schema);
                break;
        }
    }

    private void One(int number, JsonElement value, ValueSchema schema)
    {
        bool isNull = value.ValueKind == JsonValueKind.Null; // A null list or map item is written as the zero value.
        switch (schema.Kind)
        {
            case ValueKind.Text: wire.Text(number, value.GetString() ?? ""); break;
            case ValueKind.Int32 or ValueKind.Int64: wire.Number(number, isNull ? 0 : value.GetInt64()); break;
            case ValueKind.Boolean: wire.Number(number, value.ValueKind == JsonValueKind.True ? 1 : 0); break;
            case ValueKind.Double: wire.Double(number, isNull ? 0 : value.GetDouble()); break;
            case ValueKind.Bytes: wire.Bytes(number, Convert.FromBase64String(value.GetString() ?? "")); break;
            default:
                int start = wire.Begin(number);
                if (!isNull)
                {
                    Message(value, schema);
                }

                wire.End(start);
                break;
        }
    }

    private void Message(JsonElement value, ValueSchema schema)
    {
        switch (schema.Kind)
        {
            case ValueKind.Time or ValueKind.MicroTime:
                Time(value.GetString(), withMicroseconds: schema.Kind == ValueKind.MicroTime);
                break;
            case ValueKind.Quantity: wire.Text(1, value.ToString()); break;
            case ValueKind.IntOrString when value.ValueKind == JsonValueKind.String:
                wire.Number(1, 1);
                wire.Text(3, value.GetString()!);
                break;
            case ValueKind.IntOrString: wire.Number(2, value.GetInt64()); break;
            case ValueKind.Raw when schema.Type is { } type: SchemaOrElse(value, type, schema.GoName == ValueSchema.SchemaOrArray); break;
            case ValueKind.Raw: wire.Bytes(1, JsonMarshal.GetRawUtf8Value(value)); break;
            case ValueKind.Object: Fields(value, schema.Type!.Wire); break;
            default: Field(1, value, schema); break; // A list inside a map is wrapped in a message, as field 1.
        }
    }

    private void Time(string? text, bool withMicroseconds)
    {
        if (KubeTime.TryParse(text, out DateTimeOffset time))
        {
            wire.Number(1, time.ToUnixTimeSeconds());
            wire.Number(2, withMicroseconds ? time.UtcTicks % TimeSpan.TicksPerSecond / TimeSpan.TicksPerMicrosecond * 1000 : 0);
        }
    }

    // apiextensions: JSONSchemaPropsOrArray is schema = 1, schemas = 2; JSONSchemaPropsOrBool is allows = 1, schema = 2.
    private void SchemaOrElse(JsonElement value, TypeSchema type, bool mayBeList)
    {
        if (!mayBeList)
        {
            wire.Number(1, value.ValueKind == JsonValueKind.False ? 0 : 1);
        }

        if (value.ValueKind == JsonValueKind.Object)
        {
            One(mayBeList ? 1 : 2, value, type.OpenValue);
        }
        else if (value.ValueKind == JsonValueKind.Array)
        {
            foreach (JsonElement item in value.EnumerateArray())
            {
                One(2, item, type.OpenValue);
            }
        }
    }
}
