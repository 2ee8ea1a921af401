using System.Buffers;
using System.Buffers.Text;
using System.Globalization;
using System.Text;
using Kapell.Base;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Protobuf;

/// <summary>
/// Writes a JSON object as the fields of a protobuf message; the reverse of <see cref="MessageToJson"/>. The JSON must be valid and fit the
/// schema, as that of a stored object does. Absent and null fields are not written, and Go reads them as zero.
/// </summary>
internal sealed class JsonToMessage(WireWriter wire)
{
    public void Fields(ReadOnlySpan<byte> json, TypeSchema type)
    {
        Span<Range> values = stackalloc Range[type.FieldSpan.Length];
        for (RawJson member = new(Checked(json, '{', "an object")); member.MoveNext();)
        {
            if (type.IndexOf(member.Name) is >= 0 and int index)
            {
                values[index] = member.ValueStart..member.End;
            }
        }

        Fields(json, values, type.Wire);
    }

    private static long Integer(ReadOnlySpan<byte> value) =>
        Utf8Parser.TryParse(value, out long number, out int length) && length == value.Length ? number : throw Misfit("an integer");

    private static InvalidOperationException Misfit(string wanted) => new($"the JSON has another value where its schema has {wanted}");

    private static ReadOnlySpan<byte> Checked(ReadOnlySpan<byte> value, char first, string wanted) =>
        value[0] == first || value.TrimStart(" \t\r\n"u8)[0] == first ? value : throw Misfit(wanted);

    /// <summary>The UTF-8 of a JSON string; empty for null.</summary>
    private static ReadOnlySpan<byte> Text(ReadOnlySpan<byte> value) => value[0] switch
    {
        (byte)'"' => value.Contains((byte)'\\') ? Encoding.UTF8.GetBytes(RawJson.Text(value)) : value[1..^1],
        (byte)'n' => default,
        _ => throw Misfit("a string"),
    };

    /// <param name="values">The place of each field's value in the JSON, by the field's index; empty for an absent field.</param>
    private void Fields(ReadOnlySpan<byte> json, scoped ReadOnlySpan<Range> values, WireNode node)
    {
        foreach ((int number, int index, WireNode inner) in node.InOrder)
        {
            if (index < 0)
            {
                int group = wire.Begin(number);
                Fields(json, values, inner);
                wire.End(group);
            }
            else if (values[index].End.Value > 0 && json[values[index]] is [not (byte)'n', ..] value)
            {
                Field(number, value, inner.Field!.Value);
            }
        }
    }

    private void Field(int number, ReadOnlySpan<byte> value, ValueSchema schema)
    {
        if (schema.Kind is not (ValueKind.List or ValueKind.Map))
        {
            One(number, value, schema);
            return;
        }

        value = schema.Kind == ValueKind.List ? Checked(value, '[', "a list") : Checked(value, '{', "a map");
        for (RawJson item = new(value); item.MoveNext();)
        {
            if (schema.Kind == ValueKind.List)
            {
                One(number, item.Value, schema.Items!);
                continue;
            }

            int start = wire.Begin(number);
            wire.Bytes(1, item.Name);
            One(2, item.Value, schema.Items!);
            wire.End(start);
        }
    }

    private void One(int number, ReadOnlySpan<byte> value, ValueSchema schema)
    {
        bool isNull = value[0] == 'n'; // A null list or map item is written as the zero value.
        switch (schema.Kind)
        {
            case ValueKind.Text: wire.Bytes(number, Text(value)); break;
            case ValueKind.Int32 or ValueKind.Int64: wire.Number(number, isNull ? 0 : Integer(value)); break;
            case ValueKind.Boolean when value[0] is not ((byte)'t' or (byte)'f' or (byte)'n'): throw Misfit("a boolean");
            case ValueKind.Boolean: wire.Bool(number, value[0] == 't'); break;
            case ValueKind.Double: wire.Double(number, isNull ? 0 : double.Parse(value, CultureInfo.InvariantCulture)); break;
            case ValueKind.Bytes: Decoded(number, Text(value)); break;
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

    private void Decoded(int number, ReadOnlySpan<byte> base64)
    {
        byte[] bytes = ArrayPool<byte>.Shared.Rent(base64.Length);
        bool isCanonical = Base64.DecodeFromUtf8(base64, bytes, out _, out int length) == OperationStatus.Done;
        wire.Bytes(number, isCanonical ? bytes.AsSpan(0, length) : GoBase64.Decode(Encoding.UTF8.GetString(base64)));
        ArrayPool<byte>.Shared.Return(bytes);
    }

    private void Message(ReadOnlySpan<byte> value, ValueSchema schema)
    {
        bool isText = value[0] == '"';
        switch (schema.Kind)
        {
            case ValueKind.Time or ValueKind.MicroTime:
                Time(RawJson.Text(Checked(value, '"', "a time")), withMicroseconds: schema.Kind == ValueKind.MicroTime);
                break;
            case ValueKind.Quantity: wire.Bytes(1, isText ? Text(value) : value); break;
            case ValueKind.IntOrString when isText:
                wire.Number(1, 1);
                wire.Bytes(3, Text(value));
                break;
            case ValueKind.IntOrString: wire.Number(2, Integer(value)); break;
            case ValueKind.Raw when schema.Type is { } type: SchemaOrElse(value, type, schema.GoName == ValueSchema.SchemaOrArray); break;
            case ValueKind.Raw: wire.Bytes(1, value); break;
            case ValueKind.Object: Fields(value, schema.Type!); break;
            default: Field(1, value, schema); break; // A list inside a map is wrapped in a message, as field 1.
        }
    }

    private void Time(string text, bool withMicroseconds)
    {
        if (KubeTime.TryParse(text, out DateTimeOffset time))
        {
            wire.Number(1, time.ToUnixTimeSeconds());
            wire.Number(2, withMicroseconds ? time.UtcTicks % TimeSpan.TicksPerSecond / TimeSpan.TicksPerMicrosecond * 1000 : 0);
        }
    }

    // apiextensions: JSONSchemaPropsOrArray is schema = 1, schemas = 2; JSONSchemaPropsOrBool is allows = 1, schema = 2.
    private void SchemaOrElse(ReadOnlySpan<byte> value, TypeSchema type, bool mayBeList)
    {
        if (!mayBeList)
        {
            wire.Bool(1, value[0] != 'f');
        }

        if (value[0] == '{')
        {
            One(mayBeList ? 1 : 2, value, type.OpenValue);
            return;
        }

        for (RawJson item = new(value); item.MoveNext();)
        {
            One(2, item.Value, type.OpenValue);
        }
    }
}
