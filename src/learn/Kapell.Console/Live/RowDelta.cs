using System.Buffers;
using System.Text.Json;

namespace Kapell.WebConsole.Live;

/// <summary>
/// Delta-encodes successive states of a view: a run of list rows that the previous state also had becomes <c>[FIRST, COUNT]</c>, their
/// position there. This applies to the state itself and its top-level properties, whose rows must not be arrays. <c>Page/live.ts</c>
/// decodes it.
/// </summary>
internal sealed class RowDelta
{
    private Dictionary<(string List, string Row), int> _sent = [];

    /// <param name="state">The view's new state, as one line of JSON.</param>
    public byte[] Next(byte[] state)
    {
        using JsonDocument document = JsonDocument.Parse(state);
        Dictionary<(string List, string Row), int> rows = [];
        ArrayBufferWriter<byte> delta = new();
        using (Utf8JsonWriter writer = new(delta))
        {
            if (document.RootElement.ValueKind == JsonValueKind.Object)
            {
                writer.WriteStartObject();
                foreach (JsonProperty property in document.RootElement.EnumerateObject())
                {
                    writer.WritePropertyName(property.Name);
                    Write(writer, property.Name, property.Value, rows);
                }

                writer.WriteEndObject();
            }
            else
            {
                Write(writer, "", document.RootElement, rows);
            }
        }

        _sent = rows;
        return delta.WrittenSpan.ToArray();
    }

    private void Write(Utf8JsonWriter writer, string list, JsonElement value, Dictionary<(string List, string Row), int> rows)
    {
        if (value.ValueKind != JsonValueKind.Array)
        {
            value.WriteTo(writer);
            return;
        }

        int index = 0, first = 0, count = 0;
        writer.WriteStartArray();
        foreach (JsonElement row in value.EnumerateArray())
        {
            string text = row.GetRawText();
            rows[(list, text)] = index++;
            bool isKnown = _sent.TryGetValue((list, text), out int place);
            if (!isKnown || place != first + count)
            {
                EndRun();
                first = place;
            }

            if (isKnown)
            {
                count++;
            }
            else
            {
                writer.WriteRawValue(text, skipInputValidation: true);
            }
        }

        EndRun();
        writer.WriteEndArray();

        void EndRun()
        {
            if (count > 0)
            {
                writer.WriteStartArray();
                writer.WriteNumberValue(first);
                writer.WriteNumberValue(count);
                writer.WriteEndArray();
            }

            count = 0;
        }
    }
}
