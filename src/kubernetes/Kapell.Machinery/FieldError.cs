using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace Kapell.Machinery;

/// <summary>The type of a field error, which becomes the <c>reason</c> of a Status cause.</summary>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/util/validation/field ErrorType</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public enum FieldErrorType
{
    /// <summary>The value refers to something that does not exist.</summary>
    NotFound,

    /// <summary>A required field is missing or empty.</summary>
    Required,

    /// <summary>A value that must be unique occurs more than once.</summary>
    Duplicate,

    /// <summary>The value is malformed or out of range.</summary>
    Invalid,

    /// <summary>The value is not one of the supported values.</summary>
    NotSupported,

    /// <summary>The field may not be set under the current conditions.</summary>
    Forbidden,

    /// <summary>The value exceeds the length limit.</summary>
    TooLong,

    /// <summary>The list has too many items.</summary>
    TooMany,

    /// <summary>The value has the wrong type.</summary>
    TypeInvalid,

    /// <summary>Validation failed for a reason unrelated to the input.</summary>
    Internal,
}

/// <summary>
/// A validation error of one field, formatted as upstream does: <c>spec.replicas: Invalid value: -1: must be greater than or equal to
/// 0</c>.
/// </summary>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/util/validation/field Error</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed record FieldError(FieldErrorType Type, FieldPath Path, string? BadValueText, string Detail)
{
    private static readonly JsonSerializerOptions Plain = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
        MaxDepth = JsonDepth.Inner };

    /// <summary>Creates an error for a required field that is missing or empty.</summary>
    public static FieldError Required(FieldPath path, string detail) => new(FieldErrorType.Required, path, null, detail);

    /// <summary>Creates an error for an invalid value, which the message quotes.</summary>
    public static FieldError Invalid(FieldPath path, object? value, string detail) =>
        new(FieldErrorType.Invalid, path, Show(value), detail);

    /// <summary>Creates an error for an invalid value without quoting the value.</summary>
    /// <remarks>Kubernetes: k8s.io/apimachinery/pkg/util/validation/field OmitValueType</remarks>
    public static FieldError InvalidWithoutValue(FieldPath path, string detail) => new(FieldErrorType.Invalid, path, null, detail);

    /// <summary>Creates an error for a value of the wrong type.</summary>
    public static FieldError TypeInvalid(FieldPath path, object? value, string detail) =>
        new(FieldErrorType.TypeInvalid, path, Show(value), detail);

    /// <summary>Creates an error for a value that must be unique but is repeated.</summary>
    public static FieldError Duplicate(FieldPath path, object? value) => new(FieldErrorType.Duplicate, path, Show(value), "");

    /// <summary>Creates an error for a reference to something that does not exist.</summary>
    public static FieldError NotFound(FieldPath path, object? value) => new(FieldErrorType.NotFound, path, Show(value), "");

    /// <summary>Creates an error for a field that may not be set.</summary>
    public static FieldError Forbidden(FieldPath path, string detail) => new(FieldErrorType.Forbidden, path, null, detail);

    /// <summary>Creates an error for a value that is too long. A negative limit is left out of the message.</summary>
    public static FieldError TooLong(FieldPath path, int bytesMax) =>
        new(FieldErrorType.TooLong, path, null, bytesMax >= 0 ? $"may not be more than {bytesMax} bytes" : "value is too long");

    /// <summary>Creates an error for a list with too many items.</summary>
    public static FieldError TooMany(FieldPath path, int actual, int itemsMax) =>
        new(FieldErrorType.TooMany, path, actual.ToString(),
            itemsMax == 1 ? "must have at most 1 item" : $"must have at most {itemsMax} items");

    /// <summary>Creates an error for an unsupported value; the message lists the supported ones.</summary>
    public static FieldError NotSupported(FieldPath path, object? value, IEnumerable<string> supported)
    {
        string[] quoted = [.. supported.Select(s => "\"" + s + "\"")];
        return new(FieldErrorType.NotSupported, path, Show(value),
            quoted.Length == 0 ? "" : "supported values: " + string.Join(", ", quoted));
    }

    /// <summary>Creates an error for a failure that the input did not cause.</summary>
    public static FieldError Internal(FieldPath path, string detail) => new(FieldErrorType.Internal, path, null, detail);

    /// <summary>The CamelCase reason of a Status cause.</summary>
    public string Reason => Type switch
    {
        FieldErrorType.NotFound => "FieldValueNotFound",
        FieldErrorType.Required => "FieldValueRequired",
        FieldErrorType.Duplicate => "FieldValueDuplicate",
        FieldErrorType.Invalid => "FieldValueInvalid",
        FieldErrorType.NotSupported => "FieldValueNotSupported",
        FieldErrorType.Forbidden => "FieldValueForbidden",
        FieldErrorType.TooLong => "FieldValueTooLong",
        FieldErrorType.TooMany => "FieldValueTooMany",
        FieldErrorType.TypeInvalid => "FieldValueTypeInvalid",
        _ => "InternalError",
    };

    /// <summary>The message without the path, as a Status cause carries it.</summary>
    public string Body
    {
        get
        {
            string kind = Type switch
            {
                FieldErrorType.NotFound => "Not found",
                FieldErrorType.Required => "Required value",
                FieldErrorType.Duplicate => "Duplicate value",
                FieldErrorType.Invalid or FieldErrorType.TypeInvalid => "Invalid value",
                FieldErrorType.NotSupported => "Unsupported value",
                FieldErrorType.Forbidden => "Forbidden",
                FieldErrorType.TooLong => "Too long",
                FieldErrorType.TooMany => "Too many",
                _ => "Internal error",
            };
            string text = BadValueText is null ? kind : kind + ": " + BadValueText;
            return Detail.Length == 0 ? text : text + ": " + Detail;
        }
    }

    /// <inheritdoc/>
    public override string ToString() => Path + ": " + Body;

    private static string Show(object? value) => value switch
    {
        null => "null",
        string s => JsonSerializer.Serialize(s, FieldErrorJson.Relaxed.String),
        bool b => b ? "true" : "false",
        JsonNode n => n.ToJsonString(Plain),
        IFormattable f => f.ToString(null, System.Globalization.CultureInfo.InvariantCulture),
        _ => JsonSerializer.Serialize(value.ToString() ?? "", FieldErrorJson.Relaxed.String),
    };
}

[System.Text.Json.Serialization.JsonSerializable(typeof(string))]
internal sealed partial class FieldErrorJson : System.Text.Json.Serialization.JsonSerializerContext
{
    public static FieldErrorJson Relaxed { get; } = new(
        new JsonSerializerOptions { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping });
}
