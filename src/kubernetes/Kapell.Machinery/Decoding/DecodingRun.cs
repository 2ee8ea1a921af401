using System.Buffers;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery.Schemas;
using ValueKind = Kapell.Machinery.Schemas.ValueKind;

namespace Kapell.Machinery.Decoding;

/// <summary>
/// The state of decoding one object. Records the first type error in the form of Go's UnmarshalTypeError (innermost struct, path without
/// indices) and all strict errors in Kubernetes' form (path with indices). The JSON reader bounds the depth.
/// </summary>
/// <param name="keepsZeros">True to keep the zeros that Go's omitempty leaves out.</param>
/// <param name="body">The bytes that the reader reads.</param>
/// <param name="readFields">Reads the object's own fieldsV1; null to decode them like any raw value.</param>
internal sealed class DecodingRun(bool keepsZeros, ReadOnlyMemory<byte> body, FieldsReader? readFields)
{
    private readonly List<string> _names = [];
    private readonly List<(string? Name, int Index)> _strictPath = [];
    private string _struct = "";
    private int _respellings;

    public string? Fault { get; private set; }

    public List<string> StrictErrors { get; } = [];

    /// <summary>Decodes the value at the reader's position; null if the field is to be omitted.</summary>
    /// <param name="required">If false, an empty list or map is omitted, as with Go's omitempty.</param>
    public JsonNode? Value(ref Utf8JsonReader reader, ValueSchema schema, bool required)
    {
        if (schema.Kind == ValueKind.Raw)
        {
            return schema.Type is { } type && reader.TokenType == JsonTokenType.StartObject ? Lenient(ref reader, type)
                : OwnedFields(ref reader) ?? Raw(ref reader);
        }

        if (reader.TokenType == JsonTokenType.Null)
        {
            return null;
        }

        return schema.Kind switch
        {
            ValueKind.Object when reader.TokenType == JsonTokenType.StartObject => Object(ref reader, schema.Type!),
            ValueKind.Map when reader.TokenType == JsonTokenType.StartObject => Map(ref reader, schema, required),
            ValueKind.List when reader.TokenType == JsonTokenType.StartArray => List(ref reader, schema, required),
            ValueKind.Text when reader.TokenType == JsonTokenType.String => JsonValue.Create(reader.GetString()),
            ValueKind.Boolean when reader.TokenType is JsonTokenType.True or JsonTokenType.False => JsonValue.Create(reader.GetBoolean()),
            ValueKind.Int32 or ValueKind.Int64 when reader.TokenType == JsonTokenType.Number => Integer(ref reader, schema),
            ValueKind.Double when reader.TokenType == JsonTokenType.Number => Double(ref reader, schema),
            ValueKind.Bytes when reader.TokenType == JsonTokenType.String => Bytes(ref reader),
            ValueKind.Time or ValueKind.MicroTime => Time(ref reader, schema.Kind),
            ValueKind.Quantity => AmountOf(ref reader),
            ValueKind.IntOrString => NumberOrText(ref reader),
            _ => Wrong(ref reader, schema.GoName),
        };
    }

    /// <summary>Decodes an object whose Go type has its own UnmarshalJSON, which drops unknown fields without a report.</summary>
    private JsonObject Lenient(ref Utf8JsonReader reader, TypeSchema type)
    {
        int reported = StrictErrors.Count;
        JsonObject result = Object(ref reader, type);
        StrictErrors.RemoveRange(reported, StrictErrors.Count - reported);
        return result;
    }

    private JsonObject Object(ref Utf8JsonReader reader, TypeSchema type)
    {
        JsonObject result = [];
        string outer = _struct;
        ulong seen = 0;
        int respellings = _respellings;
        List<string>? emptyFields = null;
        while (reader.Read() && reader.TokenType != JsonTokenType.EndObject)
        {
            int index = type.IndexOf(reader.ValueIsEscaped ? Encoding.UTF8.GetBytes(reader.GetString()!) : reader.ValueSpan);
            FieldSchema? field = index < 0 ? null : type.FieldSpan[index];
            string name = field?.Name ?? reader.GetString()!;
            reader.Read();
            if (field is null)
            {
                Strict("unknown field", name);
                reader.Skip();
                continue;
            }

            // A bit stands for several fields of a large type, so only a clear one is certain.
            ulong bit = 1ul << (index % 64);
            if ((seen & bit) != 0 && result.ContainsKey(name))
            {
                Strict("duplicate field", name);
            }

            seen |= bit;
            _struct = type.GoName;
            _names.Add(name);
            _strictPath.Add((name, 0));
            bool isOmitted = !keepsZeros && ZeroFields.IsAt(ref reader, field);
            _respellings += isOmitted && field.Value.Kind == ValueKind.Bytes ? 1 : 0; // in Go, an empty list
            bool isCollection = field.Value.Kind is ValueKind.List or ValueKind.Map;
            JsonNode? value = Value(ref reader, field.Value, field.Required || (isCollection && EmptyCounts(type.GoName, name)));
            _strictPath.RemoveAt(_strictPath.Count - 1);
            _names.RemoveAt(_names.Count - 1);
            _struct = outer;
            if (value is null && reader.TokenType is JsonTokenType.EndArray or JsonTokenType.EndObject)
            {
                (emptyFields ??= []).Add(name);
            }

            if (value is JsonArray items && field.ListMapKeys is [string key])
            {
                AddMissingKeys(items, field.Value.Items!.Type?.Field(key));
            }

            if (value is not null && !isOmitted)
            {
                result[name] = value;
            }
            else
            {
                result.Remove(name);
            }
        }

        if (_respellings > respellings)
        {
            Respelled.Add(result, emptyFields);
        }

        return result;
    }

    /// <summary>Gives an item without its key the empty one, by which managedFields and later patches name it.</summary>
    private static void AddMissingKeys(JsonArray items, FieldSchema? key)
    {
        for (int i = 0; key is { Wire.ZeroShown: true, Value.Kind: ValueKind.Text } && i < items.Count; i++)
        {
            (items[i] as JsonObject)?.Default(key.Name, "");
        }
    }

    /// <summary>True for a field in which upstream tells an empty list or map from an absent one.</summary>
    private bool EmptyCounts(string type, string field) => (type, field) switch
    {
        ("HPAScalingRules", "policies") or ("JSONSchemaProps", "dependencies") => true, // refused if empty
        ("ObjectMeta", "managedFields") => _names.Count <= 2, // resets the object's own managers; means nothing in a template
        _ => false,
    };

    private JsonObject? Map(ref Utf8JsonReader reader, ValueSchema schema, bool required)
    {
        JsonObject result = [];
        ValueSchema items = schema.Items!;
        while (reader.Read() && reader.TokenType != JsonTokenType.EndObject)
        {
            string name = reader.GetString()!;
            reader.Read();
            if (result.ContainsKey(name))
            {
                Strict("duplicate field", name);
            }

            _strictPath.Add((name, 0));
            result[name] = Value(ref reader, items, required: true) ?? Zero(items);
            _strictPath.RemoveAt(_strictPath.Count - 1);
        }

        bool isDropped = result.Count == 0 && !required;
        _respellings += isDropped ? 1 : 0;
        return isDropped ? null : result;
    }

    private JsonArray? List(ref Utf8JsonReader reader, ValueSchema schema, bool required)
    {
        JsonArray result = [];
        ValueSchema items = schema.Items!;
        while (reader.Read() && reader.TokenType != JsonTokenType.EndArray)
        {
            _strictPath.Add((null, result.Count));
            result.Add(Value(ref reader, items, required: true) ?? Zero(items));
            _strictPath.RemoveAt(_strictPath.Count - 1);
        }

        bool isDropped = result.Count == 0 && !required;
        _respellings += isDropped ? 1 : 0;
        return isDropped ? null : result;
    }

    // A null item of a list or map decodes to Go's zero value.
    private static JsonNode? Zero(ValueSchema schema) => schema.Kind switch
    {
        ValueKind.Text or ValueKind.Bytes => JsonValue.Create(""),
        ValueKind.Int32 or ValueKind.Int64 or ValueKind.Double or ValueKind.IntOrString => JsonValue.Create(0),
        ValueKind.Boolean => JsonValue.Create(false),
        ValueKind.Quantity => JsonValue.Create("0"),
        ValueKind.Object or ValueKind.Map => new JsonObject(),
        ValueKind.List => new JsonArray(),
        _ => null,
    };

    /// <returns>Null if the value is left to <see cref="Raw"/>. The reader has not moved then.</returns>
    private JsonNode? OwnedFields(ref Utf8JsonReader reader)
    {
        if (readFields is null || reader.TokenType != JsonTokenType.StartObject || _names is not ["metadata", "managedFields", "fieldsV1"])
        {
            return null;
        }

        Utf8JsonReader after = reader;
        after.Skip();
        JsonNode? fields = readFields(body.Span[(int)reader.TokenStartIndex..(int)after.BytesConsumed]);
        if (fields is not null)
        {
            reader = after;
        }

        return fields;
    }

    private JsonNode? Raw(ref Utf8JsonReader reader)
    {
        switch (reader.TokenType)
        {
            case JsonTokenType.StartObject:
                JsonObject result = [];
                while (reader.Read() && reader.TokenType != JsonTokenType.EndObject)
                {
                    string name = reader.GetString()!;
                    reader.Read();
                    if (result.ContainsKey(name))
                    {
                        Strict("duplicate field", name);
                    }

                    result[name] = Raw(ref reader);
                }

                return result;
            case JsonTokenType.StartArray:
                JsonArray list = [];
                while (reader.Read() && reader.TokenType != JsonTokenType.EndArray)
                {
                    list.Add(Raw(ref reader));
                }

                return list;
            case JsonTokenType.String:
                return JsonValue.Create(reader.GetString());
            case JsonTokenType.Null:
                return null;
            default:
                return JsonNode.Parse(ref reader);
        }
    }

    private JsonNode? Integer(ref Utf8JsonReader reader, ValueSchema schema)
    {
        if (reader.TryGetInt64(out long number) && (schema.Kind == ValueKind.Int64 || number is >= int.MinValue and <= int.MaxValue))
        {
            return JsonValue.Create(number);
        }

        Refuse("number " + Verbatim(reader), schema.GoName);
        return null;
    }

    private JsonNode? Double(ref Utf8JsonReader reader, ValueSchema schema)
    {
        if (reader.TryGetDouble(out double number) && double.IsFinite(number))
        {
            return JsonValue.Create(number);
        }

        Refuse("number " + Verbatim(reader), schema.GoName);
        return null;
    }

    private JsonNode? Bytes(ref Utf8JsonReader reader)
    {
        string text = reader.GetString()!;
        int bad = Base64.FirstFault(text);
        if (bad >= 0)
        {
            Fault ??= $"illegal base64 data at input byte {bad}";
            return null;
        }

        return JsonValue.Create(Base64.Canonical(text));
    }

    private JsonNode? Time(ref Utf8JsonReader reader, ValueKind kind)
    {
        if (reader.TokenType != JsonTokenType.String)
        {
            return Wrong(ref reader, "string");
        }

        string text = reader.GetString()!;
        if (!KubeTime.TryParse(text, out DateTimeOffset time))
        {
            string layout = kind == ValueKind.Time ? "2006-01-02T15:04:05Z07:00" : "2006-01-02T15:04:05.000000Z07:00";
            Fault ??= $"parsing time \"{text}\" as \"{layout}\": cannot parse \"{text}\" as \"2006\"";
            return null;
        }

        // Go's layout for a MicroTime demands exactly six digits after the second.
        const int SecondsEnd = 19;
        if (kind == ValueKind.MicroTime && (text.AsSpan(SecondsEnd) is not ['.', ..]
            || text.AsSpan(SecondsEnd + 1).IndexOfAnyExceptInRange('0', '9') != 6))
        {
            Fault ??= $"parsing time \"{text}\" as \"2006-01-02T15:04:05.000000Z07:00\": "
                + $"cannot parse \"{text[SecondsEnd..]}\" as \".000000\"";
            return null;
        }

        if (time == default)
        {
            return null; // Go's zero time means unset
        }

        return JsonValue.Create(kind == ValueKind.Time ? KubeTime.Format(time) : KubeTime.FormatMicro(time));
    }

    // A quantity may be a JSON number; it is stored as a string.
    // Kubernetes: k8s.io/apimachinery/pkg/api/resource Quantity.UnmarshalJSON
    private JsonNode? AmountOf(ref Utf8JsonReader reader)
    {
        string text = reader.TokenType switch
        {
            JsonTokenType.String => reader.GetString()!,
            JsonTokenType.Number => Verbatim(reader),
            _ => "",
        };
        reader.Skip();
        if (!Quantity.TryParse(text.Trim(), out Quantity quantity, out string error))
        {
            Fault ??= error;
            return null;
        }

        string canonical = quantity.ToString();
        _respellings += canonical == text ? 0 : 1;
        return JsonValue.Create(canonical);
    }

    private JsonNode? NumberOrText(ref Utf8JsonReader reader)
    {
        if (reader.TokenType == JsonTokenType.String)
        {
            return JsonValue.Create(reader.GetString());
        }

        if (reader.TokenType == JsonTokenType.Number && reader.TryGetInt32(out int number))
        {
            return JsonValue.Create(number);
        }

        return reader.TokenType == JsonTokenType.Number ? Wrong(ref reader, "int32", " " + Verbatim(reader)) : Wrong(ref reader, "int32");
    }

    private JsonNode? Wrong(ref Utf8JsonReader reader, string goType, string more = "")
    {
        string value = reader.TokenType switch
        {
            JsonTokenType.String => "string",
            JsonTokenType.Number => "number",
            JsonTokenType.True or JsonTokenType.False => "bool",
            JsonTokenType.StartArray => "array",
            _ => "object",
        };
        Refuse(value + more, goType);
        reader.Skip();
        return null;
    }

    private void Refuse(string value, string goType) => Fault ??= _names.Count == 0
        ? $"json: cannot unmarshal {value} into Go value of type {goType}"
        : $"json: cannot unmarshal {value} into Go struct field {_struct}.{string.Join('.', _names)} of type {goType}";

    private void Strict(string what, string name)
    {
        if (StrictErrors.Count < ObjectDecoder.StrictErrorsMax)
        {
            string path = string.Concat(
                _strictPath.Select(static (p, i) => p.Name is null ? $"[{p.Index}]" : i == 0 ? p.Name : "." + p.Name));
            string text = $"{what} {GoQuote.Of(path.Length == 0 ? name : path + "." + name)}";
            if (!StrictErrors.Contains(text))
            {
                StrictErrors.Add(text);
            }
        }
    }

    private static string Verbatim(in Utf8JsonReader reader) =>
        Encoding.UTF8.GetString(reader.HasValueSequence ? reader.ValueSequence.ToArray() : reader.ValueSpan);
}
