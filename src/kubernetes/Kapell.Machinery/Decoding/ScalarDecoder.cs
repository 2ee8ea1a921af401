using System.Text;
using System.Text.Json;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Machinery.Decoding;

/// <summary>Decodes one string, number or boolean into an entry, in its stored spelling. Each method returns false for a fault.</summary>
internal readonly struct ScalarDecoder(JsonIndex index, int entry, DecodingFaults faults)
{
    /// <summary>True if the reader's string is certainly valid, and spelled as the server would write it.</summary>
    public static bool IsAsStored(ref Utf8JsonReader reader) => !reader.ValueSpan.ContainsAnyExceptInRange((byte)' ', (byte)'~')
        && (!reader.ValueIsEscaped || (reader.ValueSpan.IndexOf("\\u"u8) < 0 && reader.ValueSpan.IndexOf("\\/"u8) < 0));

    public bool Decode(ref Utf8JsonReader reader, ValueSchema schema) => (schema.Kind, reader.TokenType) switch
    {
        (ValueKind.Text or ValueKind.IntOrString or ValueKind.Raw, JsonTokenType.String) =>
            IsAsStored(ref reader) ? Keep(ref reader) : Set(ref reader, reader.GetString()!),
        (ValueKind.Raw, _) or (ValueKind.Boolean, JsonTokenType.True or JsonTokenType.False) => Keep(ref reader),
        (ValueKind.Int32 or ValueKind.Int64, JsonTokenType.Number) => Integer(ref reader, schema.Kind, schema.GoName),
        (ValueKind.IntOrString, JsonTokenType.Number) => Integer(ref reader, ValueKind.Int32, "int32"),
        (ValueKind.IntOrString, _) => Wrong(ref reader, "int32"),
        (ValueKind.Double, JsonTokenType.Number) => Double(ref reader, schema.GoName),
        (ValueKind.Bytes, JsonTokenType.String) => Bytes(ref reader),
        (ValueKind.Time or ValueKind.MicroTime, JsonTokenType.String) => Time(ref reader, schema.Kind),
        (ValueKind.Time or ValueKind.MicroTime, _) => Wrong(ref reader, "string"),
        (ValueKind.Quantity, _) => Amount(ref reader),
        _ => Wrong(ref reader, schema.GoName),
    };

    private static string Verbatim(ref Utf8JsonReader reader) => Encoding.UTF8.GetString(reader.ValueSpan);

    private bool Keep(ref Utf8JsonReader reader)
    {
        index.Keep(entry, (int)reader.TokenStartIndex, (int)(reader.BytesConsumed - reader.TokenStartIndex));
        return true;
    }

    private bool Set(ref Utf8JsonReader reader, string text)
    {
        if (reader.TokenType == JsonTokenType.String && Ascii.Equals(reader.ValueSpan, text) && IsAsStored(ref reader))
        {
            return Keep(ref reader);
        }

        index.Set(entry, text);
        return true;
    }

    private bool Integer(ref Utf8JsonReader reader, ValueKind kind, string goType)
    {
        if (!reader.TryGetInt64(out long number) || (kind == ValueKind.Int32 && number is < int.MinValue or > int.MaxValue))
        {
            return Wrong(ref reader, goType, " " + Verbatim(ref reader));
        }

        if (!reader.ValueSpan.SequenceEqual("-0"u8))
        {
            return Keep(ref reader);
        }

        index.Set(entry, "0"u8);
        return true;
    }

    private bool Double(ref Utf8JsonReader reader, string goType)
    {
        if (!reader.TryGetDouble(out double number) || !double.IsFinite(number))
        {
            return Wrong(ref reader, goType, " " + Verbatim(ref reader));
        }

        index.Set(entry, JsonBytes.Of(number));
        return true;
    }

    private bool Bytes(ref Utf8JsonReader reader)
    {
        string text = reader.GetString()!;
        int bad = Base64.FirstFault(text);
        return bad >= 0 ? Refuse($"illegal base64 data at input byte {bad}") : Set(ref reader, Base64.Canonical(text));
    }

    private bool Time(ref Utf8JsonReader reader, ValueKind kind)
    {
        string text = reader.GetString()!;
        string layout = kind == ValueKind.Time ? "2006-01-02T15:04:05Z07:00" : "2006-01-02T15:04:05.000000Z07:00";
        if (!KubeTime.TryParse(text, out DateTimeOffset time))
        {
            return Refuse($"parsing time \"{text}\" as \"{layout}\": cannot parse \"{text}\" as \"2006\"");
        }

        // Go's layout for a MicroTime demands exactly six digits after the second.
        const int SecondsEnd = 19;
        if (kind == ValueKind.MicroTime && (text.AsSpan(SecondsEnd) is not ['.', ..]
            || text.AsSpan(SecondsEnd + 1).IndexOfAnyExceptInRange('0', '9') != 6))
        {
            return Refuse($"parsing time \"{text}\" as \"{layout}\": cannot parse \"{text[SecondsEnd..]}\" as \".000000\"");
        }

        // Go's zero time means unset.
        return time != default && Set(ref reader, kind == ValueKind.Time ? KubeTime.Format(time) : KubeTime.FormatMicro(time));
    }

    // A quantity may be a JSON number; it is stored as a string.
    // Kubernetes: k8s.io/apimachinery/pkg/api/resource Quantity.UnmarshalJSON
    private bool Amount(ref Utf8JsonReader reader)
    {
        string text = reader.TokenType switch
        {
            JsonTokenType.String => reader.GetString()!,
            JsonTokenType.Number => Verbatim(ref reader),
            _ => "",
        };
        reader.Skip();
        if (!Quantity.TryParse(text.Trim(), out Quantity quantity, out string error))
        {
            return Refuse(error);
        }

        string canonical = quantity.ToString();
        if (canonical != text)
        {
            index.MarkRespelled(index.ParentOf(entry));
        }

        return Set(ref reader, canonical);
    }

    private bool Wrong(ref Utf8JsonReader reader, string goType, string more = "")
    {
        string value = reader.TokenType switch
        {
            JsonTokenType.String => "string",
            JsonTokenType.Number => "number",
            JsonTokenType.True or JsonTokenType.False => "bool",
            JsonTokenType.StartArray => "array",
            _ => "object",
        };
        faults.AddWrongType(entry, value + more, goType);
        reader.Skip();
        return false;
    }

    private bool Refuse(string why)
    {
        faults.First ??= why;
        return false;
    }
}
