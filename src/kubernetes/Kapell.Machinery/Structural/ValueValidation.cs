using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Machinery.Patterns;

namespace Kapell.Machinery.Structural;

/// <summary>Validates a custom resource against its schema, with upstream's messages. Validation stops after 100 errors.</summary>
/// <remarks>Kubernetes: k8s.io/apiextensions-apiserver/pkg/apiserver/validation</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class ValueValidation
{
    private const int FaultsMax = 100;

    /// <summary>Validates a value against a schema and returns the errors.</summary>
    /// <param name="old">
    /// The previous value, or null. Unchanged parts are not validated again (ratcheting), so that a stricter schema does not block other
    /// changes.
    /// </param>
    public static List<FieldError> Validate(JsonNode? value, StructuralSchema schema, FieldPath path, JsonNode? old = null) =>
    [
        .. Faults(value, schema, path, old is null ? null : new PriorValue(old, schema)),
        .. ListUniqueness.Validate(value, schema, path, old),
    ];

    /// <summary>Validates a write to a custom resource's status, which the schema of the other fields cannot block.</summary>
    internal static List<FieldError> ValidateStatus(JsonObject value, StructuralSchema schema, JsonObject old)
    {
        List<FieldError> errors = [];
        if (value.TryGetPropertyValue("status", out JsonNode? status) && schema.Property("status") is { } declared)
        {
            errors = Faults(status, declared, FieldPath.New("status"), new PriorValue(old, schema).OfField("status"));
        }

        return [.. errors, .. ListUniqueness.Validate(value, schema, FieldPath.Root, old)];
    }

    private static List<FieldError> Faults(JsonNode? value, StructuralSchema schema, FieldPath path, PriorValue? old)
    {
        try
        {
            return Faults(value, schema, path, old, new StepLimit());
        }
        catch (RegexMatchTimeoutException e)
        {
            // Only here: below, `not` and `oneOf` would take an error for a mismatch.
            return [FieldError.Invalid(path, "", $"the schema's patterns cannot be checked: {e.Message}")];
        }
    }

    private static Findings Faults(JsonNode? value, StructuralSchema schema, FieldPath path, PriorValue? old, StepLimit steps)
    {
        Findings errors = new(steps);
        Check(value, schema, path, errors, old);
        return errors;
    }

    private static void Check(JsonNode? value, StructuralSchema schema, FieldPath path, Findings errors, PriorValue? old)
    {
        if (old?.Matches(value) == true)
        {
            return;
        }

        if (errors.Count >= FaultsMax)
        {
            return;
        }

        if (!(value is null && schema.Nullable) && !HasType(value, schema))
        {
            string given = TypeOf(value);
            string wanted = schema.IsIntOrString ? "integer,string" : schema.Type;
            errors.Add(FieldError.TypeInvalid(path, given, $"{path} in body must be of type {wanted}: \"{given}\""));
            return;
        }

        if (schema.Json["enum"] is JsonArray allowed && !allowed.Any(a => JsonNode.DeepEquals(a, value) || SameNumber(a, value)))
        {
            errors.Add(FieldError.NotSupported(path, value, allowed.Select(a => a.AsText() ?? a?.ToJsonString() ?? "null")));
        }

        switch (value)
        {
            case null:
                return;
            case JsonObject map:
                CheckMap(map, schema, path, errors, old);
                break;
            case JsonArray list:
                CheckList(list, schema, path, errors, old);
                break;
            case JsonValue when value.AsText() is { } text:
                CheckText(text, schema, path, errors);
                break;
            case JsonValue when Number(value) is { } number:
                CheckNumber(number, value, schema, path, errors);
                break;
        }

        CheckCombined(value, schema, path, errors, old);
    }

    private static void CheckMap(JsonObject map, StructuralSchema schema, FieldPath path, Findings errors, PriorValue? old)
    {
        foreach (string name in schema.Required.Where(r => !map.ContainsKey(r)))
        {
            errors.Add(FieldError.Required(path == FieldPath.Root ? FieldPath.New(name) : path.Child(name), ""));
        }

        if (Limit(schema, "maxProperties") is { } max && map.Count > max)
        {
            errors.Add(FieldError.TooMany(path, map.Count, (int)max));
        }

        if (Limit(schema, "minProperties") is { } min && map.Count < min)
        {
            errors.Add(FieldError.Invalid(path, map, $"{path} in body should have at least {min} properties"));
        }

        foreach ((string name, JsonNode? value) in map)
        {
            if (schema.Property(name) is { } child)
            {
                Check(value, child, path == FieldPath.Root ? FieldPath.New(name) : path.Child(name), errors, old?.OfField(name));
            }
        }
    }

    private static void CheckList(JsonArray list, StructuralSchema schema, FieldPath path, Findings errors, PriorValue? old)
    {
        if (Limit(schema, "maxItems") is { } max && list.Count > max)
        {
            errors.Add(FieldError.TooMany(path, list.Count, (int)max));
        }

        if (Limit(schema, "minItems") is { } min && list.Count < min)
        {
            errors.Add(FieldError.Invalid(path, list, $"{path} in body should have at least {min} items"));
        }

        for (int i = 0; schema.Items is { } items && i < list.Count; i++)
        {
            Check(list[i], items, path.Index(i), errors, old?.OfItem(list[i]));
        }
    }

    private static void CheckText(string text, StructuralSchema schema, FieldPath path, Findings errors)
    {
        int length = new StringInfo(text).LengthInTextElements == text.Length ? text.Length : text.EnumerateRunes().Count();
        if (Limit(schema, "maxLength") is { } max && length > max)
        {
            errors.Add(FieldError.TooLong(path, (int)max));
        }

        if (Limit(schema, "minLength") is { } min && length < min)
        {
            errors.Add(FieldError.Invalid(path, text, $"{path} in body should be at least {min} chars long"));
        }

        if (schema.Pattern is { } pattern && GoRegex.Find(pattern, text, 0, errors.Steps.Charge) is null)
        {
            errors.Add(FieldError.Invalid(path, text, $"{path} in body should match '{schema.Json.Text("pattern")}'"));
        }

        if (schema.Json.Text("format") is { Length: > 0 } format && !TextFormats.Fits(format, text))
        {
            errors.Add(FieldError.Invalid(path, text, $"{path} in body must be of type {format}: \"{text}\""));
        }
    }

    private static void CheckNumber(double number, JsonNode value, StructuralSchema schema, FieldPath path, Findings errors)
    {
        string Text(double limit) => limit.ToString(CultureInfo.InvariantCulture);
        string format = schema.Json.Text("format");
        bool overflows = (schema.Type, format) switch
        {
            ("integer", "int32") => number is < int.MinValue or > int.MaxValue,
            ("number", "float") => float.IsInfinity((float)number),
            _ => false,
        };
        if (overflows)
        {
            errors.Add(FieldError.Invalid(path, value, $"Checked value must be of type {schema.Type} with format {format} in {path}"));
        }

        if (Number(schema.Json["maximum"]) is { } max)
        {
            bool exclusive = schema.Json.Bool("exclusiveMaximum");
            if (exclusive ? number >= max : number > max)
            {
                errors.Add(FieldError.Invalid(path, value,
                    $"{path} in body should be less than {(exclusive ? "" : "or equal to ")}{Text(max)}"));
            }
        }

        if (Number(schema.Json["minimum"]) is { } min)
        {
            bool exclusive = schema.Json.Bool("exclusiveMinimum");
            if (exclusive ? number <= min : number < min)
            {
                errors.Add(FieldError.Invalid(path, value,
                    $"{path} in body should be greater than {(exclusive ? "" : "or equal to ")}{Text(min)}"));
            }
        }

        if (Number(schema.Json["multipleOf"]) is { } step && step != 0 && Math.Abs((number / step) - Math.Round(number / step)) > 1e-9)
        {
            errors.Add(FieldError.Invalid(path, value, $"{path} in body should be a multiple of {Text(step)}"));
        }
    }

    private static void CheckCombined(JsonNode? value, StructuralSchema schema, FieldPath path, Findings errors, PriorValue? old)
    {
        foreach (StructuralSchema one in schema.AllOf)
        {
            Check(value, one, path, errors, old);
        }

        if (schema.AnyOf.Count > 0 && !schema.AnyOf.Any(s => Fits(value, s, path, old, errors.Steps)))
        {
            errors.Add(FieldError.Invalid(path, "", $"\"{Name(path)}\" must validate at least one schema (anyOf)"));
            AddClosest(value, schema.AnyOf, path, errors);
        }

        if (schema.OneOf.Count > 0 && schema.OneOf.Count(s => Fits(value, s, path, old, errors.Steps)) is int fits and not 1)
        {
            errors.Add(FieldError.Invalid(path, "",
                $"\"{Name(path)}\" must validate one and only one schema (oneOf). "
                    + $"{(fits == 0 ? "Found none valid" : $"Found {fits} valid alternatives")}"));
            if (fits == 0)
            {
                AddClosest(value, schema.OneOf, path, errors);
            }
        }

        if (schema.Not is { } not && Fits(value, not, path, old, errors.Steps))
        {
            errors.Add(FieldError.Invalid(path, "", $"\"{Name(path)}\" must not validate the schema (not)"));
        }
    }

    private static string Name(FieldPath path) => path == FieldPath.Root ? "" : path.ToString();

    private static bool Fits(JsonNode? value, StructuralSchema schema, FieldPath path, PriorValue? old, StepLimit steps) =>
        Faults(value, schema, path, old, steps).Count == 0;

    // Report the errors of the alternative with the fewest errors, which the user most likely meant.
    private static void AddClosest(JsonNode? value, IReadOnlyList<StructuralSchema> schemas, FieldPath path, Findings errors) =>
        errors.AddRange(schemas.Select(s => Faults(value, s, path, null, errors.Steps)).MinBy(e => e.Count)!);

    private static bool HasType(JsonNode? value, StructuralSchema schema)
    {
        if (schema.IsIntOrString)
        {
            return TypeOf(value) is "integer" or "string";
        }

        return schema.Type switch
        {
            "" => true,
            "number" => TypeOf(value) is "number" or "integer",
            string type => TypeOf(value) == type,
        };
    }

    private static string TypeOf(JsonNode? value) => value switch
    {
        null => "null",
        JsonObject => "object",
        JsonArray => "array",
        _ => value.GetValueKind() switch
        {
            JsonValueKind.String => "string",
            JsonValueKind.True or JsonValueKind.False => "boolean",
            _ when long.TryParse(value.ToJsonString(), CultureInfo.InvariantCulture, out _) => "integer",
            _ => Number(value) is { } number && number == Math.Floor(number) && Math.Abs(number) < 1L << 53 ? "integer" : "number",
        },
    };

    private static bool SameNumber(JsonNode? a, JsonNode? b) => Number(a) is { } x && Number(b) is { } y && x == y;

    private static double? Number(JsonNode? node) => node is JsonValue && node.GetValueKind() == JsonValueKind.Number
        && double.TryParse(node.ToJsonString(), NumberStyles.Float, CultureInfo.InvariantCulture, out double number) ? number : null;

    private static long? Limit(StructuralSchema schema, string name) => schema.Json[name].AsLong();

    /// <summary>The errors of a value, or of one alternative for it. All patterns of an object share the step limit.</summary>
    private sealed class Findings(StepLimit steps) : List<FieldError>
    {
        public StepLimit Steps => steps;
    }
}
