using System.Buffers;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Machinery.Apply;

/// <summary>
/// The fields that the creator of a built-in object owns, computed once for each recent outline. An outline is the object without the
/// strings that cannot affect ownership, so the pods of one template have the same. Safe for concurrent use.
/// </summary>
internal static class CreatedFields
{
    private const int RecentMax = 128, OutlineBytesMax = 8 << 10;
    private static readonly Known?[] Recent = new Known?[RecentMax]; // by hash; a collision replaces the entry

    [ThreadStatic]
    private static ArrayBufferWriter<byte>? _outline;

    /// <returns>Null if the creator owns nothing, or the object cannot be tracked.</returns>
    public static FieldsText? Of(JsonView created, FieldFilter filter)
    {
        ArrayBufferWriter<byte> buffer = _outline ??= new();
        buffer.ResetWrittenCount();
        if (!TryWriteOutline(created, buffer))
        {
            return Compute(created, filter);
        }

        ReadOnlySpan<byte> outline = buffer.WrittenSpan;
        ValueSchema schema = created.Schema;
        HashCode hash = default;
        hash.AddBytes(outline);
        ref Known? slot = ref Recent[(uint)hash.ToHashCode() % RecentMax];
        if (slot is { } known && known.Schema == schema && known.Filter == filter && known.Outline.AsSpan().SequenceEqual(outline))
        {
            return known.Fields;
        }

        FieldsText? fields = Compute(created, filter);
        slot = new Known(schema, filter, outline.ToArray(), fields);
        return fields;
    }

    private static FieldsText? Compute(JsonView created, FieldFilter filter)
    {
        Comparison comparison = new(GoForm.Nothing, created, filter);
        FieldSet owned = comparison.Changed.Difference(ManagedFields.Stripped);
        return comparison.HasKeylessItem || owned.IsEmpty ? null : FieldsText.Of(owned.ToJson());
    }

    /// <summary>
    /// Writes a value with a dash instead of most strings. Lists are kept, because their strings may be keys of items. Zeros are kept,
    /// because a field that Go always writes has no owner while it is zero.
    /// </summary>
    /// <returns>False if the outline is too long.</returns>
    private static bool TryWriteOutline(JsonView value, ArrayBufferWriter<byte> outline)
    {
        if (!value.IsObject || value.Schema.Kind == ValueKind.Raw) // owned as a whole, and too costly to index
        {
            ReadOnlySpan<byte> json = value.Bytes;
            return TryWrite(json is [(byte)'"', _, _, ..] and not [_, (byte)'0', _] ? "-"u8 : json, outline);
        }

        outline.Write("{"u8);
        foreach (JsonView member in value)
        {
            if (!TryWrite(member.QuotedName, outline) || !TryWriteOutline(member, outline))
            {
                return false;
            }
        }

        return TryWrite("}"u8, outline);
    }

    private static bool TryWrite(ReadOnlySpan<byte> bytes, ArrayBufferWriter<byte> outline)
    {
        bool fits = outline.WrittenCount + bytes.Length <= OutlineBytesMax;
        outline.Write(fits ? bytes : default);
        return fits;
    }

    private sealed record Known(ValueSchema Schema, FieldFilter Filter, byte[] Outline, FieldsText? Fields);
}
