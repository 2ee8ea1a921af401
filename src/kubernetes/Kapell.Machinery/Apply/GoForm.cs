using System.Text.Json.Nodes;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Apply;

/// <summary>A value that may be absent, which server-side apply tells from null.</summary>
internal readonly record struct Slot(bool IsPresent, JsonNode? Value)
{
    public static Slot Absent => default;

    public static Slot Of(JsonNode? value) => new(true, value);

    public static Slot In(JsonObject? parent, string name) =>
        parent is not null && parent.TryGetPropertyValue(name, out JsonNode? value) ? Of(value) : Absent;
}

/// <summary>
/// Reads an object of a built-in kind as upstream's Go type would serialize it, because ownership is computed on that form. The stored JSON
/// may lack fields that Go always writes, such as <c>lastState: {}</c>; adding them would change the hashes of templates.
/// </summary>
internal static class GoForm
{
    // Shared between threads, and never changed or attached to a parent.
    private static readonly JsonNode NoFields = new JsonObject(), NoText = "", NoNumber = 0L, NoQuantity = "0", False = false;

    /// <summary>Returns a field's value in an object that exists.</summary>
    public static Slot Of(Slot stored, FieldSchema? field)
    {
        if (field is null or { Wire: null, AlwaysThere: false })
        {
            return stored;
        }

        bool isUnset = field.Value.Kind is ValueKind.List or ValueKind.Map ? TypedPlace.IsEmpty(stored.Value) : stored.Value is null;
        if (!isUnset)
        {
            return stored;
        }

        return field.IsAlwaysWritten ? Slot.Of(Zero(field)) : Slot.Absent;
    }

    /// <summary>Compares two values deeply.</summary>
    /// <param name="isApplied">True if <paramref name="other"/> is from an apply configuration, which counts as it was written.</param>
    public static bool AreEqual(JsonNode? stored, JsonNode? other, ValueSchema schema, bool isApplied)
    {
        if (stored is JsonObject left && other is JsonObject right && (schema.Type is { IsCustom: false } || schema.Kind == ValueKind.Map))
        {
            return HaveEqualFields(left, right, schema, isApplied);
        }

        if (stored is not JsonArray first || other is not JsonArray second || schema.Items is not { } items)
        {
            return JsonNode.DeepEquals(stored, other);
        }

        bool areEqual = first.Count == second.Count;
        for (int i = 0; areEqual && i < first.Count; i++)
        {
            // Upstream compares two lists of a Go type with reflect.DeepEqual.
            areEqual = AreEqual(first[i], second[i], items, isApplied) && !Respelled.Contains(second[i]);
        }

        return areEqual;
    }

    private static bool HaveEqualFields(JsonObject stored, JsonObject other, ValueSchema schema, bool isApplied)
    {
        bool IsEqual(string name)
        {
            FieldSchema? field = schema.Type?.Field(name);
            Slot left = Of(Slot.In(stored, name), field);
            Slot right = isApplied ? Slot.In(other, name) : Of(Slot.In(other, name), field);
            return left.IsPresent == right.IsPresent
                && AreEqual(left.Value, right.Value, field?.Value ?? schema.Items ?? ValueSchema.AnyJson, isApplied);
        }

        foreach ((string name, _) in other)
        {
            if (!IsEqual(name))
            {
                return false;
            }
        }

        foreach ((string name, _) in stored)
        {
            if (!other.ContainsKey(name) && !IsEqual(name))
            {
                return false;
            }
        }

        return !isApplied || HasAll(other, schema.Type?.AlwaysWritten ?? []);
    }

    private static bool HasAll(JsonObject value, FieldSchema[] fields) => Array.TrueForAll(fields, f => value.ContainsKey(f.Name));

    private static JsonNode? Zero(FieldSchema field) => field.Value.Kind switch
    {
        _ when field.Wire is { ByPointer: true } => null,
        ValueKind.Object => NoFields,
        ValueKind.Text => NoText,
        ValueKind.Int32 or ValueKind.Int64 or ValueKind.Double or ValueKind.IntOrString => NoNumber,
        ValueKind.Quantity => NoQuantity,
        ValueKind.Boolean => False,
        _ => null,
    };
}
