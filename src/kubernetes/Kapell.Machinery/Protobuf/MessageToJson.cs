using System.Text.Json;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Protobuf;

/// <summary>Writes the fields of protobuf messages as JSON. Use one instance per object.</summary>
internal sealed class MessageToJson(Utf8JsonWriter json)
{
    // The range of Unix seconds that RFC 3339 can express: the years 1 to 9999.
    private const long SecondsMin = -62135596800;
    private const long SecondsMax = 253402300799;

    /// <summary>One encoded value of a field: a number or a length-delimited byte range.</summary>
    private readonly record struct Occurrence(WireType Type, ulong Number, ReadOnlyMemory<byte> Bytes);

    public void Fields(ReadOnlyMemory<byte> message, TypeSchema schema, int depth)
    {
        CheckDepth(depth);
        List<Occurrence>?[] found = new List<Occurrence>?[schema.FieldSpan.Length];
        Collect(message, schema.Wire, found, depth);
        for (int index = 0; index < found.Length; index++)
        {
            FieldSchema field = schema.FieldSpan[index];
            if (found[index] is { } values && !IsNone(field, values))
            {
                Field(field, values, depth);
            }
            else if (schema.NullIfAbsent[index])
            {
                json.WriteNull(field.Name);
            }
        }
    }

    // Go encodes a zero time as an empty message.
    private static bool IsNone(FieldSchema field, List<Occurrence> values) =>
        field.Value.Kind is ValueKind.Time or ValueKind.MicroTime && values.TrueForAll(static v => v.Bytes.Length == 0);

    // Fields may come in any order and more than once. Fields of inlined structs are collected with the message's own.
    private static void Collect(ReadOnlyMemory<byte> message, WireNode node, List<Occurrence>?[] found, int depth)
    {
        CheckDepth(depth);
        WireReader reader = new(message.Span);
        while (!reader.IsAtEnd)
        {
            (int number, WireType type) = reader.Tag();
            WireNode? at = node.Find(number);
            if (at is null)
            {
                reader.Skip(type);
                continue;
            }

            Occurrence value = type switch
            {
                WireType.Varint => new Occurrence(type, reader.Varint(), default),
                WireType.Fixed64 => new Occurrence(type, reader.Fixed64(), default),
                WireType.Fixed32 => new Occurrence(type, reader.Fixed32(), default),
                _ => new Occurrence(type, 0, Slice(message, reader.Bytes())),
            };
            if (at.Field is null)
            {
                Expect(value, WireType.Bytes, "a group of fields");
                Collect(value.Bytes, at, found, depth + 1);
                continue;
            }

            // Go sends the zero of every scalar, and most would be dropped again.
            bool isZero = value.Number == 0 && value.Bytes.IsEmpty && type == TypeOf(at.Field.Value.Kind);
            if (!isZero || found[at.FieldIndex] is not null || !ZeroFields.Omits(at.Field))
            {
                (found[at.FieldIndex] ??= new List<Occurrence>(1)).Add(value);
            }
        }
    }

    private static ReadOnlyMemory<byte> Slice(ReadOnlyMemory<byte> message, (int Start, int End) place) => message[place.Start..place.End];

    private void Field(FieldSchema field, List<Occurrence> values, int depth)
    {
        ValueSchema value = field.Value;
        switch (value.Kind)
        {
            case ValueKind.List:
                json.WriteStartArray(field.Name);
                foreach (Occurrence items in values)
                {
                    Items(items, value.Items!, field.Name, depth);
                }

                json.WriteEndArray();
                return;
            case ValueKind.Map:
                Map(field, values, depth);
                return;
            default:
                Occurrence one = IsMessage(value.Kind) ? Joined(values) : values[^1];
                if (Shows(field.Wire!, value.Kind, one))
                {
                    json.WritePropertyName(field.Name);
                    One(one, value, field.Name, depth);
                }

                return;
        }
    }

    /// <summary>True if Go would write the value to JSON: omitempty drops a zero value unless the field is a pointer.</summary>
    private static bool Shows(WirePlace place, ValueKind kind, Occurrence value) => kind switch
    {
        ValueKind.Object or ValueKind.Quantity or ValueKind.IntOrString => true,
        ValueKind.Time or ValueKind.MicroTime or ValueKind.Raw => value.Bytes.Length > 0,
        _ => place.ByPointer || place.ZeroShown || value.Number != 0 || value.Bytes.Length > 0,
    };

    private static bool IsMessage(ValueKind kind) => kind
        is ValueKind.Object or ValueKind.Time or ValueKind.MicroTime or ValueKind.Quantity or ValueKind.IntOrString or ValueKind.Raw;

    // Protobuf merges repeated occurrences of a message field, which equals concatenating their bytes.
    private static Occurrence Joined(List<Occurrence> values)
    {
        if (values.Count == 1)
        {
            return values[0];
        }

        values.ForEach(v => Expect(v, WireType.Bytes, "a message"));
        return new Occurrence(WireType.Bytes, 0, values.SelectMany(v => v.Bytes.ToArray()).ToArray());
    }

    // Repeated numbers may be packed into one length-delimited value.
    private void Items(Occurrence value, ValueSchema items, string name, int depth)
    {
        if (value.Type == WireType.Bytes && items.Kind is ValueKind.Int32 or ValueKind.Int64 or ValueKind.Boolean)
        {
            WireReader reader = new(value.Bytes.Span);
            while (!reader.IsAtEnd)
            {
                One(new Occurrence(WireType.Varint, reader.Varint(), default), items, name, depth);
            }
        }
        else
        {
            One(value, items, name, depth);
        }
    }

    private void Map(FieldSchema field, List<Occurrence> values, int depth)
    {
        SortedDictionary<string, Occurrence> entries = new(StringComparer.Ordinal);
        foreach (Occurrence value in values)
        {
            Expect(value, WireType.Bytes, field.Name);
            string key = "";
            Occurrence item = new(WireType.Bytes, 0, default);
            WireReader reader = new(value.Bytes.Span);
            while (!reader.IsAtEnd)
            {
                (int number, WireType type) = reader.Tag();
                if (type != WireType.Bytes || number > 2)
                {
                    reader.Skip(type);
                    continue;
                }

                ReadOnlyMemory<byte> bytes = Slice(value.Bytes, reader.Bytes());
                if (number == 1)
                {
                    key = System.Text.Encoding.UTF8.GetString(ProtobufDecoder.Utf8(bytes.Span));
                }
                else
                {
                    item = new Occurrence(WireType.Bytes, 0, bytes);
                }
            }

            entries[key] = item;
        }

        json.WriteStartObject(field.Name);
        foreach ((string key, Occurrence item) in entries)
        {
            json.WritePropertyName(key);
            One(item, field.Value.Items!, field.Name, depth);
        }

        json.WriteEndObject();
    }

    private void One(Occurrence value, ValueSchema schema, string name, int depth)
    {
        Expect(value, TypeOf(schema.Kind), name);
        switch (schema.Kind)
        {
            case ValueKind.Text: json.WriteStringValue(ProtobufDecoder.Utf8(value.Bytes.Span)); break;
            case ValueKind.Int32: json.WriteNumberValue((int)(uint)value.Number); break;
            case ValueKind.Int64: json.WriteNumberValue((long)value.Number); break;
            case ValueKind.Boolean: json.WriteBooleanValue(value.Number != 0); break;
            case ValueKind.Double: json.WriteNumberValue(BitConverter.UInt64BitsToDouble(value.Number)); break;
            case ValueKind.Bytes: json.WriteBase64StringValue(value.Bytes.Span); break;
            case ValueKind.Time: json.WriteStringValue(KubeTime.Format(Time(value.Bytes))); break;
            case ValueKind.MicroTime: json.WriteStringValue(KubeTime.FormatMicro(Time(value.Bytes))); break;
            case ValueKind.Quantity: json.WriteStringValue(TextField(value.Bytes, 1) is { Length: > 0 } text ? text : "0"); break;
            case ValueKind.IntOrString: IntOrString(value.Bytes); break;
            case ValueKind.Raw when schema.Type is { } type: SchemaOrElse(value.Bytes, type,
                list: schema.GoName == ValueSchema.SchemaOrArray, depth); break;
            case ValueKind.Raw: Raw(value.Bytes); break;
            case ValueKind.List: WrappedList(value.Bytes, schema.Items!, name, depth); break;
            case ValueKind.Object:
                json.WriteStartObject();
                if (schema.Type!.Kind is { } standsAlone)
                {
                    // Upstream writes apiVersion and kind for an embedded object, such as a StatefulSet's claim templates.
                    json.WriteString("apiVersion"u8, standsAlone.ApiVersion);
                    json.WriteString("kind"u8, standsAlone.Kind);
                }

                Fields(value.Bytes, schema.Type!, depth + 1);
                json.WriteEndObject();
                break;
            default: throw new WireFormatException($"{name}: {schema} has no protobuf form");
        }
    }

    // A list inside a map is wrapped in a message, as field 1 (for example authentication's ExtraValue).
    private void WrappedList(ReadOnlyMemory<byte> message, ValueSchema items, string name, int depth)
    {
        CheckDepth(depth);
        json.WriteStartArray();
        WireReader reader = new(message.Span);
        while (!reader.IsAtEnd)
        {
            (int number, WireType type) = reader.Tag();
            if (number == 1 && type == WireType.Bytes)
            {
                One(new Occurrence(type, 0, Slice(message, reader.Bytes())), items, name, depth + 1);
            }
            else
            {
                reader.Skip(type);
            }
        }

        json.WriteEndArray();
    }

    private static DateTimeOffset Time(ReadOnlyMemory<byte> message)
    {
        (long seconds, long nanos, _) = Numbers(message);
        if (seconds is < SecondsMin or > SecondsMax || nanos is < 0 or > 999_999_999)
        {
            throw new WireFormatException($"a time of {seconds} s and {nanos} ns is out of range");
        }

        return DateTimeOffset.FromUnixTimeSeconds(seconds).AddTicks(nanos / 100);
    }

    private void IntOrString(ReadOnlyMemory<byte> message)
    {
        (long type, long number, ReadOnlyMemory<byte> text) = Numbers(message);
        if (type == 1)
        {
            json.WriteStringValue(ProtobufDecoder.Utf8(text.Span));
        }
        else
        {
            json.WriteNumberValue((int)number);
        }
    }

    // Reads a small message: fields 1 and 2 as varints, field 3 as bytes.
    private static (long First, long Second, ReadOnlyMemory<byte> Third) Numbers(ReadOnlyMemory<byte> message)
    {
        long first = 0;
        long second = 0;
        ReadOnlyMemory<byte> third = default;
        WireReader reader = new(message.Span);
        while (!reader.IsAtEnd)
        {
            (int number, WireType type) = reader.Tag();
            switch (number, type)
            {
                case (1, WireType.Varint): first = (long)reader.Varint(); break;
                case (2, WireType.Varint): second = (long)reader.Varint(); break;
                case (3, WireType.Bytes): third = Slice(message, reader.Bytes()); break;
                default: reader.Skip(type); break;
            }
        }

        return (first, second, third);
    }

    private static ReadOnlyMemory<byte> BytesField(ReadOnlyMemory<byte> message, int wanted)
    {
        ReadOnlyMemory<byte> found = default;
        WireReader reader = new(message.Span);
        while (!reader.IsAtEnd)
        {
            (int number, WireType type) = reader.Tag();
            if (number == wanted && type == WireType.Bytes)
            {
                found = Slice(message, reader.Bytes());
            }
            else
            {
                reader.Skip(type);
            }
        }

        return found;
    }

    private static string TextField(ReadOnlyMemory<byte> message, int wanted) =>
        System.Text.Encoding.UTF8.GetString(ProtobufDecoder.Utf8(BytesField(message, wanted).Span));

    // RawExtension, FieldsV1 and JSON carry JSON text in field 1.
    private void Raw(ReadOnlyMemory<byte> message)
    {
        ReadOnlyMemory<byte> text = BytesField(message, 1);
        if (text.Length == 0)
        {
            json.WriteNullValue();
            return;
        }

        try
        {
            Utf8JsonReader reader = new(text.Span, new JsonReaderOptions { MaxDepth = ObjectDecoder.DepthMax });
            while (reader.Read())
            {
            }

            json.WriteRawValue(text.Span, skipInputValidation: true);
        }
        catch (JsonException e)
        {
            throw new WireFormatException("a raw value is not JSON: " + e.Message);
        }
    }

    // apiextensions: JSONSchemaPropsOrArray is schema = 1, schemas = 2; JSONSchemaPropsOrBool is allows = 1, schema = 2.
    private void SchemaOrElse(ReadOnlyMemory<byte> message, TypeSchema type, bool list, int depth)
    {
        CheckDepth(depth);
        List<ReadOnlyMemory<byte>> many = [];
        ReadOnlyMemory<byte>? one = null;
        bool allows = false;
        WireReader reader = new(message.Span);
        while (!reader.IsAtEnd)
        {
            (int number, WireType wire) = reader.Tag();
            switch (number, wire)
            {
                case (1, WireType.Varint) when !list: allows = reader.Varint() != 0; break;
                case (1, WireType.Bytes) when list: one = Slice(message, reader.Bytes()); break;
                case (2, WireType.Bytes) when list: many.Add(Slice(message, reader.Bytes())); break;
                case (2, WireType.Bytes): one = Slice(message, reader.Bytes()); break;
                default: reader.Skip(wire); break;
            }
        }

        void Schema(ReadOnlyMemory<byte> schema)
        {
            json.WriteStartObject();
            Fields(schema, type, depth + 1);
            json.WriteEndObject();
        }

        if (one is { } single)
        {
            Schema(single);
        }
        else if (list)
        {
            json.WriteStartArray();
            many.ForEach(Schema);
            json.WriteEndArray();
        }
        else
        {
            json.WriteBooleanValue(allows);
        }
    }

    private static WireType TypeOf(ValueKind kind) => kind switch
    {
        ValueKind.Int32 or ValueKind.Int64 or ValueKind.Boolean => WireType.Varint,
        ValueKind.Double => WireType.Fixed64,
        _ => WireType.Bytes,
    };

    private static void Expect(Occurrence value, WireType wanted, string name)
    {
        if (value.Type != wanted)
        {
            throw new WireFormatException($"proto: wrong wireType = {(int)value.Type} for field {name}");
        }
    }

    private static void CheckDepth(int depth)
    {
        if (depth > ObjectDecoder.DepthMax)
        {
            throw new WireFormatException($"the message is nested deeper than {ObjectDecoder.DepthMax}");
        }
    }
}
