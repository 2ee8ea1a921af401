using System.Text;
using System.Text.Json;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Machinery.Decoding;

/// <summary>
/// Checks, prunes and indexes one request body in a single pass. A value that is spelled as it will be stored is not copied. The JSON
/// reader bounds the depth.
/// </summary>
/// <param name="index">A new index of <paramref name="body"/>, which this run fills.</param>
/// <param name="keepsZeros">True to keep the zeros that Go's omitempty leaves out.</param>
/// <param name="isCanonical">Recognizes the object's own fieldsV1; null to decode them like any raw value.</param>
internal sealed class DecodingRun(JsonIndex index, ReadOnlyMemory<byte> body, bool keepsZeros, FieldsCheck? isCanonical)
{
    private int _lenientDepth;

    public DecodingFaults Faults { get; } = new(index);

    /// <summary>Decodes the value at the reader's position into an entry.</summary>
    /// <returns>False if the value is null or wrong. The caller must then remove or set the entry.</returns>
    public bool Value(ref Utf8JsonReader reader, int entry)
    {
        ValueSchema schema = index.SchemaOf(entry);
        switch (reader.TokenType, schema.Kind)
        {
            case (JsonTokenType.Null, _):
                return false;
            case (JsonTokenType.StartObject, ValueKind.Object):
                Object(ref reader, entry, schema.Type!);
                return true;
            case (JsonTokenType.StartObject, ValueKind.Raw) when schema.Type is { } type:
                // Upstream decodes a raw value of a known type with a custom UnmarshalJSON, which reports no unknown fields.
                _lenientDepth++;
                Object(ref reader, entry, type);
                _lenientDepth--;
                return true;
            case (JsonTokenType.StartObject, ValueKind.Raw) when TryKeepOwnedFields(ref reader, entry):
                return true;
            case (JsonTokenType.StartObject, ValueKind.Map or ValueKind.Raw):
                Map(ref reader, entry);
                return true;
            case (JsonTokenType.StartArray, ValueKind.List or ValueKind.Raw):
                List(ref reader, entry);
                return true;
            default:
                return new ScalarDecoder(index, entry, Faults).Decode(ref reader, schema);
        }
    }

    // A null item of a list or map decodes to Go's zero value.
    private static ReadOnlySpan<byte> Zero(ValueSchema schema) => schema.Kind switch
    {
        ValueKind.Text or ValueKind.Bytes => "\"\""u8,
        ValueKind.Int32 or ValueKind.Int64 or ValueKind.Double or ValueKind.IntOrString => "0"u8,
        ValueKind.Boolean => "false"u8,
        ValueKind.Quantity => "\"0\""u8,
        ValueKind.Object or ValueKind.Map => "{}"u8,
        ValueKind.List => "[]"u8,
        _ => "null"u8,
    };

    private static ReadOnlySpan<byte> Name(scoped ref Utf8JsonReader reader) =>
        reader.ValueIsEscaped ? Encoding.UTF8.GetBytes(reader.GetString()!) : reader.ValueSpan;

    private void Object(ref Utf8JsonReader reader, int entry, TypeSchema type)
    {
        index.Begin(entry, (int)reader.TokenStartIndex);
        while (reader.Read() && reader.TokenType != JsonTokenType.EndObject)
        {
            int position = type.IndexOf(Name(ref reader));
            if (position == JsonIndex.Undeclared)
            {
                Strict("unknown field", entry, reader.GetString()!);
                reader.Skip();
                continue;
            }

            int child = Member(ref reader, entry, position, index.FieldOf(entry, position));
            if (!Field(ref reader, child, type.FieldSpan[position]))
            {
                index.Remove(child);
            }
        }

        index.End(entry, (int)reader.BytesConsumed);
    }

    /// <returns>False if the field is omitted.</returns>
    private bool Field(ref Utf8JsonReader reader, int entry, FieldSchema field)
    {
        bool isZero = !keepsZeros && ZeroFields.IsAt(ref reader, field);
        if (!Value(ref reader, entry))
        {
            return false;
        }

        ValueKind kind = field.Value.Kind;
        bool isEmpty = kind is ValueKind.List or ValueKind.Map && index.FirstChildOf(entry) == JsonIndex.Absent
            && !field.Required && !EmptyCounts(index.ParentOf(entry), field.Name);
        if (isEmpty || (isZero && kind == ValueKind.Bytes)) // in Go, bytes are a list too
        {
            index.MarkRespelled(index.ParentOf(entry), isEmpty ? field.Name : null);
        }

        // An item without its key gets the empty one, by which managedFields and later patches name it.
        if (kind == ValueKind.List && field.KeyShownIfEmpty is int key)
        {
            foreach (JsonView item in new JsonView(index, entry))
            {
                new TextView(item.Field(key)).Default("");
            }
        }

        return !isZero && !isEmpty;
    }

    /// <summary>True for a field in which upstream tells an empty list or map from an absent one.</summary>
    private bool EmptyCounts(int owner, string field) => (index.SchemaOf(owner).Type!.GoName, field) switch
    {
        ("HPAScalingRules", "policies") or ("JSONSchemaProps", "dependencies") => true, // refused if empty

        // An empty managedFields resets the managers of a whole object. In a template's metadata it has no effect.
        ("ObjectMeta", "managedFields") => index.ParentOf(owner) is JsonIndex.Absent or JsonIndex.RootEntry,
        _ => false,
    };

    private void Map(ref Utf8JsonReader reader, int entry)
    {
        index.Begin(entry, (int)reader.TokenStartIndex);
        while (reader.Read() && reader.TokenType != JsonTokenType.EndObject)
        {
            Item(ref reader, Member(ref reader, entry, JsonIndex.Undeclared, index.MemberOf(entry, Name(ref reader))));
        }

        index.End(entry, (int)reader.BytesConsumed);
    }

    private void List(ref Utf8JsonReader reader, int entry)
    {
        index.Begin(entry, (int)reader.TokenStartIndex);
        while (reader.Read() && reader.TokenType != JsonTokenType.EndArray)
        {
            Item(ref reader, index.AddItem(entry));
        }

        index.End(entry, (int)reader.BytesConsumed);
    }

    private void Item(ref Utf8JsonReader reader, int entry)
    {
        if (!Value(ref reader, entry))
        {
            index.Set(entry, Zero(index.SchemaOf(entry)));
        }
    }

    /// <summary>Returns the entry for the name at the reader's position, and moves to its value.</summary>
    /// <param name="earlier">An earlier member of that name, which this one replaces.</param>
    private int Member(ref Utf8JsonReader reader, int owner, int position, int earlier)
    {
        int member = earlier;
        if (earlier != JsonIndex.Absent)
        {
            Strict("duplicate field", owner, reader.GetString()!);
        }
        else if (!reader.ValueIsEscaped && (position != JsonIndex.Undeclared || ScalarDecoder.IsAsStored(ref reader)))
        {
            member = index.AddMember(owner, position, (int)reader.TokenStartIndex, reader.ValueSpan.Length + 2, isNameEscaped: false);
        }
        else
        {
            member = index.AddMember(owner, position, reader.GetString()!);
        }

        reader.Read();
        return member;
    }

    /// <summary>Keeps a fieldsV1 as it is, if the server wrote it so. Otherwise the reader has not moved.</summary>
    private bool TryKeepOwnedFields(ref Utf8JsonReader reader, int entry)
    {
        if (isCanonical is null || index.DeclarationOf(entry)?.Name != "fieldsV1")
        {
            return false;
        }

        Utf8JsonReader after = reader;
        after.Skip();
        (int start, int end) = ((int)reader.TokenStartIndex, (int)after.BytesConsumed);
        if (!isCanonical(body.Span[start..end]))
        {
            return false;
        }

        index.Keep(entry, start, end - start);
        reader = after;
        return true;
    }

    private void Strict(string what, int owner, string name)
    {
        if (_lenientDepth == 0)
        {
            Faults.AddStrict(what, owner, name);
        }
    }
}
