using System.Collections;
using System.ComponentModel;
using System.ComponentModel.DataAnnotations;
using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;
using k8s.Models;
using Kapell.Machinery;

namespace Kapell.Client.Models;

/// <summary>
/// Generates a CustomResourceDefinition from the serializer's metadata of a class. The schema therefore has the names and types that are
/// sent, and needs no reflection that trimming breaks.
/// </summary>
internal sealed class Definitions(JsonSerializerOptions json)
{
    private const string KeepsUnknown = "x-kubernetes-preserve-unknown-fields";
    private readonly HashSet<Type> _enclosing = [];
    private readonly List<JsonObject> _columns = [];

    public static JsonObject Of(JsonTypeInfo model)
    {
        KubernetesEntityAttribute entity = ModelJson.EntityOf(model.Type);
        Definitions walk = new(model.Options);
        JsonObject schema = walk.Schema(model.Type, ""), fields = schema.ObjectOrNew("properties");
        fields["metadata"] = Plain("object"); // the API server owns the schema of the root's metadata
        JsonObject version = new()
        {
            ["name"] = entity.ApiVersion, ["served"] = true, ["storage"] = true,
            ["schema"] = new JsonObject { ["openAPIV3Schema"] = schema },
        };
        if (fields.ContainsKey("spec"))
        {
            Append(schema, "required", "spec");
        }

        if (fields.ContainsKey("status"))
        {
            version["subresources"] = new JsonObject { ["status"] = new JsonObject() };
        }

        if (walk._columns.Count > 0)
        {
            version["additionalPrinterColumns"] = new JsonArray([.. walk._columns, Column("Age", "date", ".metadata.creationTimestamp")]);
        }

        return new JsonObject
        {
            ["apiVersion"] = "apiextensions.k8s.io/v1", ["kind"] = "CustomResourceDefinition",
            ["metadata"] = new JsonObject { ["name"] = $"{entity.PluralName}.{entity.Group}" },
            ["spec"] = new JsonObject
            {
                ["group"] = entity.Group, ["names"] = new JsonObject { ["kind"] = entity.Kind, ["plural"] = entity.PluralName },
                ["scope"] = model.Type.IsDefined(typeof(ClusterScopedAttribute), inherit: true) ? "Cluster" : "Namespaced",
                ["versions"] = new JsonArray(version),
            },
        };
    }

    private static JsonObject Plain(string type, string? format = null) =>
        format is null ? new() { ["type"] = type } : new() { ["type"] = type, ["format"] = format };

    private static JsonObject Column(string name, string type, string path) =>
        new() { ["name"] = name, ["type"] = type, ["jsonPath"] = path };

    private static void Append(JsonObject schema, string list, JsonNode item) => (schema[list] ??= new JsonArray()).AsArray().Add(item);

    private static JsonObject? Scalar(Type type) => Type.GetTypeCode(type) switch
    {
        TypeCode.Boolean => Plain("boolean"),
        TypeCode.String or TypeCode.Char => Plain("string"),
        TypeCode.Int32 => Plain("integer", "int32"),
        >= TypeCode.SByte and <= TypeCode.UInt64 => Plain("integer", "int64"),
        TypeCode.Single or TypeCode.Double or TypeCode.Decimal => Plain("number"),
        _ when type == typeof(DateTime) || type == typeof(DateTimeOffset) => Plain("string", "date-time"),
        _ when type == typeof(byte[]) => Plain("string", "byte"),
        _ when type == typeof(Guid) => Plain("string", "uuid"),
        _ when type == typeof(TimeSpan) || type == typeof(Uri) => Plain("string"),
        _ when type == typeof(k8s.Models.IntOrString) || type == typeof(ResourceQuantity) =>
            new() { ["x-kubernetes-int-or-string"] = true },
        _ => null,
    };

    private JsonObject Schema(Type type, string path)
    {
        type = Nullable.GetUnderlyingType(type) ?? type;
        if ((type.IsEnum ? Choice(type) : Scalar(type)) is { } scalar)
        {
            return scalar;
        }

        JsonTypeInfo info = json.GetTypeInfo(type);

        // A structural schema cannot describe a recursive or polymorphic class, or what a converter writes.
        if (info.Kind == JsonTypeInfoKind.None || info.PolymorphismOptions is not null || !_enclosing.Add(type))
        {
            return new() { [KeepsUnknown] = true };
        }

        JsonObject schema = info.Kind switch
        {
            JsonTypeInfoKind.Enumerable => new() { ["type"] = "array", ["items"] = Schema(info.ElementType!, path + "[*]") },
            JsonTypeInfoKind.Dictionary => new() { ["type"] = "object", ["additionalProperties"] = Schema(info.ElementType!, path + ".*") },
            _ => Fields(info, path),
        };
        _enclosing.Remove(type);
        Constrain(schema, type, type.GetCustomAttributes(inherit: true));
        return schema;
    }

    private JsonObject Choice(Type type)
    {
        JsonNode?[] values = [.. Enum.GetValuesAsUnderlyingType(type).Cast<object>().Distinct().Select(v => Value(v, type))];
        JsonObject schema = Plain(values.FirstOrDefault()?.GetValueKind() == JsonValueKind.String ? "string" : "integer");
        if (!type.IsDefined(typeof(FlagsAttribute), inherit: false))
        {
            schema["enum"] = new JsonArray(values);
        }

        return schema;
    }

    private JsonObject Fields(JsonTypeInfo info, string path)
    {
        JsonObject schema = Plain("object");

        // A property with [JsonIgnore] has no getter in the metadata.
        foreach (JsonPropertyInfo property in info.Properties.Where(static p => p.Get is not null))
        {
            if (property.IsExtensionData)
            {
                schema[KeepsUnknown] = true;
                continue;
            }

            // The attributes of a record's positional property are on its constructor parameter.
            JsonParameterInfo? parameter = property.AssociatedParameter;
            object[] attributes = [.. property.AttributeProvider?.GetCustomAttributes(inherit: true) ?? [],
                .. parameter?.AttributeProvider?.GetCustomAttributes(inherit: true) ?? []];
            string at = $"{path}.{property.Name}";
            if (property.PropertyType.IsAssignableTo(typeof(ITuple)) || (property is { Set: null, ObjectCreationHandling: null }
                && parameter is null && property.PropertyType.IsAssignableTo(typeof(ICollection))))
            {
                throw new NotSupportedException(
                    $"{at} would lose its content in JSON; give a collection a setter, use a class for a tuple, or add [JsonIgnore]");
            }

            JsonObject field = property.CustomConverter is null ? Schema(property.PropertyType, at) : new() { [KeepsUnknown] = true };
            schema.ObjectOrNew("properties")[property.Name] = field;
            if (parameter is { HasDefaultValue: true, DefaultValue: { } value })
            {
                field["default"] = Value(value, property.PropertyType);
            }

            Constrain(field, property.PropertyType, attributes);
            if (property.IsRequired || attributes.OfType<RequiredAttribute>().Any()
                || parameter is { HasDefaultValue: false, IsNullable: false, IsMemberInitializer: false, ParameterType.IsValueType: false })
            {
                Append(schema, "required", property.Name);
            }

            if (attributes.OfType<PrinterColumnAttribute>().Any())
            {
                string shown = field.Text("type") is "integer" or "number" or "boolean" ? field.Text("type") : "string";
                _columns.Add(Column(property.Name, field.Text("format") == "date-time" ? "date" : shown, at));
            }
        }

        return schema;
    }

    private void Constrain(JsonObject schema, Type type, object[] attributes)
    {
        string size = schema.Text("type") switch { "array" => "Items", "object" => "Properties", _ => "Length" };
        foreach (object attribute in attributes)
        {
            switch (attribute)
            {
                case DescriptionAttribute description:
                    schema["description"] = description.Description;
                    break;
                case DefaultValueAttribute { Value: { } value }:
                    schema["default"] = Value(value, type);
                    break;
                case RangeAttribute range:
                    Bound(schema, "minimum", range.Minimum, "exclusiveMinimum", range.MinimumIsExclusive);
                    Bound(schema, "maximum", range.Maximum, "exclusiveMaximum", range.MaximumIsExclusive);
                    break;
                case MinLengthAttribute min:
                    schema["min" + size] = min.Length;
                    break;
                case MaxLengthAttribute { Length: >= 0 } max:
                    schema["max" + size] = max.Length;
                    break;
                case LengthAttribute length:
                    (schema["min" + size], schema["max" + size]) = (length.MinimumLength, length.MaximumLength);
                    break;
                case StringLengthAttribute length:
                    (schema["minLength"], schema["maxLength"]) = (length.MinimumLength, length.MaximumLength);
                    break;
                case RegularExpressionAttribute pattern:
                    schema["pattern"] = $"^(?:{pattern.Pattern})$"; // the attribute matches the whole text, OpenAPI any part
                    break;
                case ValidationRuleAttribute rule:
                    Append(schema, "x-kubernetes-validations", new JsonObject { ["rule"] = rule.Rule, ["message"] = rule.Message });
                    break;
                case ValidationAttribute and not (RequiredAttribute or MaxLengthAttribute):
                    throw new NotSupportedException(
                        $"a CustomResourceDefinition cannot express {attribute.GetType().Name}; use [ValidationRule] instead");
            }
        }
    }

    private static void Bound(JsonObject schema, string name, object limit, string exclusive, bool isExclusive)
    {
        double number = Convert.ToDouble(limit, CultureInfo.InvariantCulture);
        if (Math.Abs(number) < double.MaxValue)
        {
            schema[name] = number;
            if (isExclusive)
            {
                schema[exclusive] = true;
            }
        }
    }

    private JsonNode? Value(object value, Type type)
    {
        type = Nullable.GetUnderlyingType(type) ?? type;
        value = type.IsEnum ? Enum.ToObject(type, value) : Convert.ChangeType(value, type, CultureInfo.InvariantCulture);
        return JsonSerializer.SerializeToNode(value, json.GetTypeInfo(type));
    }
}
