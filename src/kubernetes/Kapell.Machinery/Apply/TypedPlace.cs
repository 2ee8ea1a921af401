using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Machinery.Apply;

/// <summary>How server-side apply treats a value: as one atomic leaf, as named fields, or as identifiable list items.</summary>
internal enum TypedShape
{
    Leaf,
    Fields,
    Items,
}

/// <summary>An item of a set or keyed list, with its path element.</summary>
internal readonly record struct KeyedItem(string Element, JsonNode? Value)
{
    /// <summary>True if another item of the list has the same key.</summary>
    public bool IsDuplicate { get; init; }
}

/// <summary>A position in a typed object: the value's schema and the field that holds it, which declares list type and keys.</summary>
/// <param name="Depth">The number of undeclared fields above the value.</param>
internal readonly record struct TypedPlace(ValueSchema Value, FieldSchema? Field, int Depth = 0)
{
    /// <summary>Free-form objects below this depth are atomic, which keeps managedFields within the depth that is read back.</summary>
    private const int FreeFormDepthMax = 64;

    /// <summary>True if the schema does not say what the value contains, or if the value is a keyed list in a map.</summary>
    public bool IsFreeForm =>
        Value == ValueSchema.FreeForm || Value.Type is { IsFreeForm: true } || (Field is { Name: "" } && Value.Kind == ValueKind.List);

    /// <summary>True if null can be stored here.</summary>
    public bool AllowsNull => Value == ValueSchema.FreeForm || Field is { Nullable: true };

    private TypedShape Shape => Value.Kind switch
    {
        ValueKind.Object when Field is { Granular: true } => TypedShape.Fields,
        ValueKind.Object => Value.Type!.Atomic || Field is { Atomic: true } && Field.Value == Value ? TypedShape.Leaf : TypedShape.Fields,
        ValueKind.Map => Field is { Atomic: true } ? TypedShape.Leaf : TypedShape.Fields,
        ValueKind.List => Field is { ListType: ListType.Set or ListType.Map } && Field.Value == Value ? TypedShape.Items : TypedShape.Leaf,
        _ => Value == ValueSchema.FreeForm && Depth <= FreeFormDepthMax ? TypedShape.Fields : TypedShape.Leaf,
    };

    /// <summary>The shape of a value at this place. A free-form value may be a list or scalar, and is then a leaf.</summary>
    public TypedShape ShapeOf(JsonNode? value) => (Shape, value) switch
    {
        (TypedShape.Fields, JsonObject or null) => TypedShape.Fields,
        (TypedShape.Items, JsonArray or null) => TypedShape.Items,
        _ => TypedShape.Leaf,
    };

    /// <inheritdoc cref="ShapeOf(JsonNode)"/>
    public TypedShape ShapeOf(JsonView value) => Shape switch
    {
        TypedShape.Fields when value.IsObject || !value.Exists => TypedShape.Fields,
        TypedShape.Items when value.IsList || !value.Exists => TypedShape.Items,
        _ => TypedShape.Leaf,
    };

    /// <summary>True for an object or list that is not empty in <see cref="GoForm"/>.</summary>
    public bool HasChildren(JsonNode? value) => value switch
    {
        JsonObject fields => fields.Count > 0 || Value.Type is { AlwaysWritten.Length: > 0 },
        JsonArray items => items.Count > 0,
        _ => false,
    };

    /// <inheritdoc cref="HasChildren(JsonNode)"/>
    public bool HasChildren(JsonView value) => value.HasChildren || (value.IsObject && Value.Type is { AlwaysWritten.Length: > 0 });

    public TypedPlace Child(string name)
    {
        if (Value.Kind == ValueKind.Map)
        {
            return new TypedPlace(Value.Items!, Value.Entry);
        }

        return Value.Type?.Field(name) is { } field ? new TypedPlace(field.Value, field)
            : new TypedPlace(Value.Type is { IsCustom: false } ? ValueSchema.AnyJson : ValueSchema.FreeForm, null, Depth + 1);
    }

    public TypedPlace Item => new(Value.Items!, null);

    /// <summary>Returns a list's items with their path elements, in order.</summary>
    public List<KeyedItem> Items(JsonNode? list)
    {
        List<KeyedItem> items = [];
        Dictionary<string, int>? firsts = list is JsonArray { Count: > 1 } many ? new(many.Count) : null;
        foreach (JsonNode? item in list as JsonArray ?? [])
        {
            string element = PathElements.OfItem(item, Field!);
            bool isDuplicate = firsts?.TryAdd(element, items.Count) == false;
            items.Add(new KeyedItem(element, item) { IsDuplicate = isDuplicate });
            if (isDuplicate)
            {
                int first = firsts![element];
                items[first] = items[first] with { IsDuplicate = true };
            }
        }

        return items;
    }
}
