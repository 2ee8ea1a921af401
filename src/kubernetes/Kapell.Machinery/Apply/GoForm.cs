using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Machinery.Apply;

/// <summary>
/// Reads an object of a built-in kind as upstream's Go type would serialize it, because ownership is computed on that form. The stored JSON
/// may lack fields that Go always writes, such as <c>lastState: {}</c>; adding them would change the hashes of templates.
/// </summary>
internal static class GoForm
{
    // Shared between threads. The first search below indexes all of it, and nothing edits it.
    private static readonly JsonView Zeros = new JsonIndex(
        """{"object":{},"text":"","number":0,"quantity":"0","flag":false,"pointer":null}"""u8.ToArray(), ValueSchema.AnyJson).Root;

    private static readonly JsonView NoFields = Zeros.Field("object"), NoText = Zeros.Field("text"), NoNumber = Zeros.Field("number"),
        NoQuantity = Zeros.Field("quantity"), False = Zeros.Field("flag"), Null = Zeros.Field("pointer");

    /// <summary>An empty object, with which a new one is compared.</summary>
    public static JsonView Nothing => NoFields;

    /// <summary>Returns a field's value in an object that exists.</summary>
    public static JsonView Of(JsonView stored, FieldSchema? field)
    {
        if (field is null or { Wire: null, AlwaysThere: false })
        {
            return stored;
        }

        bool isCollection = field.Value.Kind is ValueKind.List or ValueKind.Map && (stored.IsList || stored.IsObject);
        if (isCollection ? stored.HasChildren : stored.Exists)
        {
            return stored;
        }

        return field.IsAlwaysWritten ? Zero(field) : default;
    }

    /// <summary>Compares two values deeply.</summary>
    /// <param name="isApplied">True if <paramref name="other"/> is from an apply configuration, which counts as it was written.</param>
    public static bool AreEqual(JsonView stored, JsonView other, ValueSchema schema, bool isApplied)
    {
        if (stored.IsObject && other.IsObject && (schema.Type is { IsCustom: false } || schema.Kind == ValueKind.Map))
        {
            return HaveEqualFields(stored, other, schema, isApplied);
        }

        if (!stored.IsList || !other.IsList || schema.Items is not { } items)
        {
            return stored.DeepEquals(other);
        }

        JsonView twin = other.FirstItem;
        foreach (JsonView item in stored)
        {
            // Upstream compares two lists of a Go type with reflect.DeepEqual.
            if (!twin.IsIndexed || twin.IsRespelled || !AreEqual(item, twin, items, isApplied))
            {
                return false;
            }

            twin = twin.NextItem;
        }

        return !twin.IsIndexed;
    }

    private static bool HaveEqualFields(JsonView stored, JsonView other, ValueSchema schema, bool isApplied)
    {
        bool IsEqual(JsonView left, JsonView right, FieldSchema? field)
        {
            (left, right) = (Of(left, field), isApplied ? right : Of(right, field));
            return left.IsIndexed == right.IsIndexed
                && AreEqual(left, right, field?.Value ?? schema.Items ?? ValueSchema.AnyJson, isApplied);
        }

        foreach (JsonView member in other)
        {
            if (!IsEqual(stored.FieldLike(member), member, member.Declaration))
            {
                return false;
            }
        }

        foreach (JsonView member in stored)
        {
            if (!other.FieldLike(member).IsIndexed && !IsEqual(member, default, member.Declaration))
            {
                return false;
            }
        }

        return !isApplied || HasAll(other, schema.Type?.AlwaysWritten ?? []);
    }

    private static bool HasAll(JsonView value, FieldSchema[] fields) => Array.TrueForAll(fields, f => value.Field(f.Name).IsIndexed);

    private static JsonView Zero(FieldSchema field) => field.Value.Kind switch
    {
        _ when field.Wire is { ByPointer: true } => Null,
        ValueKind.Object => NoFields,
        ValueKind.Text => NoText,
        ValueKind.Int32 or ValueKind.Int64 or ValueKind.Double or ValueKind.IntOrString => NoNumber,
        ValueKind.Quantity => NoQuantity,
        ValueKind.Boolean => False,
        _ => Null,
    };
}
