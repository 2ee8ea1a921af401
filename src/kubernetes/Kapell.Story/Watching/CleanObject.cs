using System.Buffers;
using System.Runtime.InteropServices;
using System.Text.Encodings.Web;
using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Story.Watching;

/// <summary>
/// Strips noise from an object before it is recorded: managed fields, node heartbeats and lease renewal times. The last-applied annotation
/// of <c>kubectl apply</c> is removed too, because it repeats the object.
/// </summary>
internal static class CleanObject
{
    private const string LastApplied = "kubectl.kubernetes.io/last-applied-configuration";
    private static readonly JsonWriterOptions Options = new()
    {
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping, SkipValidation = true,
    };

    /// <param name="kind">The kind to write, because the items of a list may have none.</param>
    public static ReadOnlyMemory<byte> Of(KubeObject value, string apiVersion, string kind)
    {
        ArrayBufferWriter<byte> buffer = new(value.Utf8.Length);
        using (Utf8JsonWriter writer = new(buffer, Options))
        {
            writer.WriteStartObject();
            writer.WriteString("apiVersion", apiVersion);
            writer.WriteString("kind", kind);
            foreach (JsonProperty field in value.Root.EnumerateObject())
            {
                switch (field.Name)
                {
                    case "apiVersion" or "kind":
                        break;
                    case "metadata" when field.Value.ValueKind == JsonValueKind.Object:
                        writer.WritePropertyName(field.Name);
                        WriteMetadata(writer, field.Value);
                        break;
                    case "status" when kind == "Node" && field.Value.ValueKind == JsonValueKind.Object:
                        WriteWithout(writer, field, "lastHeartbeatTime");
                        break;
                    case "spec" when kind == "Lease":
                        WriteWithout(writer, field, "renewTime");
                        break;
                    default:
                        Copy(writer, field);
                        break;
                }
            }

            writer.WriteEndObject();
        }

        return buffer.WrittenMemory;
    }

    private static void WriteMetadata(Utf8JsonWriter writer, JsonElement metadata)
    {
        writer.WriteStartObject();
        foreach (JsonProperty field in metadata.EnumerateObject())
        {
            if (field.Name is "managedFields" or "resourceVersion")
            {
                continue;
            }

            if (field.Name == "annotations")
            {
                WriteWithout(writer, field, LastApplied);
            }
            else
            {
                Copy(writer, field);
            }
        }

        writer.WriteEndObject();
    }

    /// <summary>Copies a field's raw bytes. Indented JSON is rewritten, because a record's document must be one line.</summary>
    private static void Copy(Utf8JsonWriter writer, JsonProperty field)
    {
        ReadOnlySpan<byte> value = JsonMarshal.GetRawUtf8Value(field.Value);
        if (value.IndexOfAny("\r\n"u8) >= 0)
        {
            field.WriteTo(writer);
            return;
        }

        writer.WritePropertyName(field.Name);
        writer.WriteRawValue(value, skipInputValidation: true);
    }

    /// <summary>Writes a field without the properties of a given name, at any depth.</summary>
    private static void WriteWithout(Utf8JsonWriter writer, JsonProperty field, string name)
    {
        writer.WritePropertyName(field.Name);
        WriteWithout(writer, field.Value, name);
    }

    private static void WriteWithout(Utf8JsonWriter writer, JsonElement value, string name)
    {
        switch (value.ValueKind)
        {
            case JsonValueKind.Object:
                writer.WriteStartObject();
                foreach (JsonProperty field in value.EnumerateObject().Where(f => !f.NameEquals(name)))
                {
                    WriteWithout(writer, field, name);
                }

                writer.WriteEndObject();
                break;
            case JsonValueKind.Array:
                writer.WriteStartArray();
                foreach (JsonElement item in value.EnumerateArray())
                {
                    WriteWithout(writer, item, name);
                }

                writer.WriteEndArray();
                break;
            default:
                value.WriteTo(writer);
                break;
        }
    }
}
