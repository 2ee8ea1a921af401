namespace Kapell.Machinery.Schemas;

/// <summary>The type of a JSON value in an API schema. Raw, Object, List and Map may contain other values; the rest are scalars.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public enum ValueKind
{
    /// <summary>A string.</summary>
    Text,

    /// <summary>A 32-bit integer.</summary>
    Int32,

    /// <summary>A 64-bit integer.</summary>
    Int64,

    /// <summary>A boolean.</summary>
    Boolean,

    /// <summary>A floating-point number.</summary>
    Double,

    /// <summary>Bytes, as a base64 string.</summary>
    Bytes,

    /// <summary>RFC 3339 text to the second (metav1.Time).</summary>
    Time,

    /// <summary>RFC 3339 text to the microsecond (metav1.MicroTime).</summary>
    MicroTime,

    /// <summary>A resource quantity, such as <c>500m</c>.</summary>
    Quantity,

    /// <summary>A 32-bit integer or a string (intstr.IntOrString).</summary>
    IntOrString,

    /// <summary>Any JSON: RawExtension, FieldsV1, custom resources.</summary>
    Raw,

    /// <summary>An object of a named type with declared fields.</summary>
    Object,

    /// <summary>An array of items of one type.</summary>
    List,

    /// <summary>An object with arbitrary keys and values of one type.</summary>
    Map,
}

/// <summary>The schema of a value: a scalar, an object of a named type, a list or a map. Immutable after loading.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class ValueSchema
{
    /// <summary>The Go type of a field that holds a JSON schema or a list of schemas.</summary>
    internal const string SchemaOrArray = "v1.JSONSchemaPropsOrArray";

    /// <summary>The Go type of a field that holds a JSON schema or a boolean.</summary>
    internal const string SchemaOrBool = "v1.JSONSchemaPropsOrBool";

    private readonly Func<TypeSchema>? _type;

    internal ValueSchema(ValueKind kind, ValueSchema? items = null, Func<TypeSchema>? type = null, string goName = "")
    {
        Kind = kind;
        Items = items;
        _type = type;
        GoName = goName;
    }

    /// <summary>The schema that allows any JSON, used for schemaless custom resources and for fields inside a Raw value.</summary>
    public static ValueSchema AnyJson { get; } = new(ValueKind.Raw);

    /// <summary>The schema of an undeclared field in a custom resource. Apply merges objects, and replaces all else.</summary>
    internal static ValueSchema FreeForm { get; } = new(ValueKind.Raw);

    /// <summary>The merge rules of a map's values in a custom resource, which may be keyed lists or atomic maps; otherwise null.</summary>
    internal FieldSchema? Entry { get; init; }

    /// <summary>Whether the value is a scalar (and which), an object, a list or a map.</summary>
    public ValueKind Kind { get; }

    /// <summary>The schema of a list's items or a map's values; otherwise null. Map keys are always strings.</summary>
    public ValueSchema? Items { get; }

    /// <summary>The type of an object, or of a raw value that may hold an object of a known type; otherwise null.</summary>
    public TypeSchema? Type => field ??= _type?.Invoke();

    /// <summary>The Go type's name as decoding errors print it: <c>int32</c>, <c>v1.PullPolicy</c>, <c>[]v1.Container</c>.</summary>
    public string GoName { get; }

    /// <inheritdoc/>
    public override string ToString() => GoName;
}
