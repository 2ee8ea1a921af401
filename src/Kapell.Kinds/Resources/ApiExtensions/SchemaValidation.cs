using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Structural;

namespace Kapell.Kinds.Resources.ApiExtensions;

/// <summary>Validates a CRD's openAPIV3Schema. The schema must be structural, so that every field has a known type.</summary>
/// <remarks>
/// Kubernetes: k8s.io/apiextensions-apiserver/pkg/apiserver/schema, apis/apiextensions/validation
/// ValidateCustomResourceDefinitionOpenAPISchema
/// </remarks>
internal static class SchemaValidation
{
    private const int FaultsMax = 50;
    private static readonly string[] Types = ["array", "boolean", "integer", "number", "object", "string"];
    private static readonly string[] Unsupported = ["id", "additionalItems", "patternProperties", "definitions", "dependencies", "$ref"];

    private static readonly string[] AtRoot =
    [
        "description", "type", "format", "title", "maximum", "exclusiveMaximum", "minimum", "exclusiveMinimum", "maxLength", "minLength",
        "pattern", "maxItems", "minItems",
        "uniqueItems", "multipleOf", "required", "items", "properties", "externalDocs", "example", "x-kubernetes-preserve-unknown-fields",
        "x-kubernetes-validations",
    ];

    // Keywords that are forbidden inside allOf, anyOf, oneOf and not.
    private static readonly (string Field, string Why)[] OutsideOnly =
    [
        ("type", "must be empty to be structural"), ("additionalProperties", "must be undefined to be structural"),
        ("default", "must be undefined to be structural"),
        ("title", "must be empty to be structural"), ("description", "must be empty to be structural"),
        ("nullable", "must be false to be structural"),
        ("x-kubernetes-preserve-unknown-fields", "must be false to be structural"),
        ("x-kubernetes-embedded-resource", "must be false to be structural"),
        ("x-kubernetes-int-or-string", "must be false to be structural"), ("x-kubernetes-list-map-keys", "must be empty to be structural"),
        ("x-kubernetes-list-type", "must be undefined to be structural"), ("x-kubernetes-map-type", "must be undefined to be structural"),
    ];

    /// <param name="hasStatus">True if the status subresource is enabled, which restricts the keywords at the schema's root.</param>
    public static List<FieldError> Validate(JsonObject schema, FieldPath path, bool hasStatus = false)
    {
        List<FieldError> errors = [];
        if (hasStatus && schema.Any(
            f => f.Value is not null && f.Value.AsText() != "" && schema.BoolOrNull(f.Key) != false && !AtRoot.Contains(f.Key)))
        {
            errors.Add(FieldError.InvalidWithoutValue(path,
                $"only [{string.Join(' ', AtRoot)}] fields are allowed at the root of the schema if the status subresource is enabled"));
        }

        if (schema.Bool("nullable"))
        {
            errors.Add(FieldError.Forbidden(path.Child("nullable"), "nullable cannot be true at the root"));
        }

        if (schema.Text("type") is { } type && type != "object")
        {
            errors.Add(type.Length == 0 ? FieldError.Required(path.Child("type"), "must not be empty at the root")
                : FieldError.Invalid(path.Child("type"), type, "must be object at the root"));
        }

        if (schema.Has("additionalProperties"))
        {
            errors.Add(FieldError.Forbidden(path.Child("additionalProperties"), "must not be used at the root"));
        }

        Check(errors, schema, path, "");
        if (errors.Count == 0)
        {
            // Compile the CEL rules only for a valid schema: otherwise they would cause misleading follow-up errors.
            errors = RuleValidation.Validate(schema, path);
        }

        return errors.Count > FaultsMax ? errors[..FaultsMax] : errors;
    }

    /// <param name="place">The end of upstream's message about a missing type, such as "specified array items"; empty at the root.</param>
    private static void Check(List<FieldError> errors, JsonObject schema, FieldPath path, string place)
    {
        if (errors.Count > FaultsMax)
        {
            return;
        }

        Plain(errors, schema, path, place);
        Lists(errors, schema, path);
        foreach ((string name, JsonNode? child) in schema.Object("properties") ?? [])
        {
            // The root's metadata is skipped, because the server supplies its schema.
            if (child is JsonObject property && !(place.Length == 0 && name == "metadata"))
            {
                Check(errors, property, path.Child("properties").Key(name), "specified object fields");
            }
        }

        if (schema.Object("items") is { } items)
        {
            Check(errors, items, path.Child("items"), "specified array items");
        }

        if (schema.Object("additionalProperties") is { } additional)
        {
            if (schema.Object("properties") is { Count: > 0 })
            {
                errors.Add(FieldError.Forbidden(path.Child("additionalProperties"),
                    "additionalProperties and properties are mutual exclusive"));
            }

            Check(errors, additional, path.Child("additionalProperties"), "specified object fields");
        }

        Conditions(errors, schema, schema, path, path, schema.Bool("x-kubernetes-int-or-string"));
    }

    private static void Plain(List<FieldError> errors, JsonObject schema, FieldPath path, string place)
    {
        string type = schema.Text("type");
        bool free = schema.Bool("x-kubernetes-int-or-string") || schema.Bool("x-kubernetes-preserve-unknown-fields");
        if (type.Length == 0 && !free && place.Length > 0)
        {
            errors.Add(FieldError.Required(path.Child("type"), "must not be empty for " + place));
        }
        else if (type.Length > 0 && !Types.Contains(type))
        {
            errors.Add(FieldError.NotSupported(path.Child("type"), type, Types));
        }

        foreach (string field in Unsupported.Where(f => schema.Has(f) && !(f == "id" && schema.Text(f).Length == 0)))
        {
            errors.Add(FieldError.Forbidden(path.Child(field), field + " is not supported"));
        }

        Embedded(errors, schema, path, type);
        if (schema.Bool("uniqueItems"))
        {
            errors.Add(FieldError.Forbidden(path.Child("uniqueItems"),
                "uniqueItems cannot be set to true since the runtime complexity becomes quadratic"));
        }

        if (schema.Text("pattern") is { Length: > 0 } pattern)
        {
            try
            {
                GoRegex.Compile(pattern);
            }
            catch (ArgumentException e)
            {
                errors.Add(FieldError.Invalid(path.Child("pattern"), pattern,
                    "must be a valid regular expression, but isn't: " + e.Message));
            }
        }

        if (type == "array" && schema.Object("items") is null)
        {
            errors.Add(schema.Array("items") is null ? FieldError.Required(path.Child("items"), "must be specified")
                : FieldError.Forbidden(path.Child("items"), "items must be a schema object and not an array"));
        }

        RuleValidation.Fields(errors, schema, path);
        if (schema["default"] is { } value)
        {
            JsonNode copy = value.DeepClone();
            StructuralSchema read = StructuralSchema.Read(schema);
            errors.AddRange(ValueValidation.Validate(copy, read, path.Child("default")));
        }
    }

    /// <summary>Validates x-kubernetes-embedded-resource and x-kubernetes-int-or-string.</summary>
    private static void Embedded(List<FieldError> errors, JsonObject schema, FieldPath path, string type)
    {
        const string Is = "x-kubernetes-embedded-resource", Keeps = "x-kubernetes-preserve-unknown-fields";
        if (schema.Bool("x-kubernetes-int-or-string") && schema.Bool(Keeps))
        {
            errors.Add(FieldError.Invalid(path.Child(Keeps), true, "must be false if x-kubernetes-int-or-string is true"));
        }

        if (!schema.Bool(Is))
        {
            return;
        }

        if (type != "object")
        {
            const string Why = $"must be object if {Is} is true";
            errors.Add(type.Length == 0 ? FieldError.Required(path.Child("type"), Why) : FieldError.Invalid(path.Child("type"), type, Why));
        }

        if (schema.Has("additionalProperties"))
        {
            errors.Add(FieldError.Forbidden(path.Child("additionalProperties"), $"must not be used if {Is} is set"));
        }

        if (schema.Object("properties") is not { Count: > 0 } && !schema.Bool(Keeps))
        {
            errors.Add(FieldError.Required(path.Child("properties"), $"must not be empty if {Is} is true without {Keeps}"));
        }
    }

    private static void Lists(List<FieldError> errors, JsonObject schema, FieldPath path)
    {
        string list = schema.Text("x-kubernetes-list-type");
        string map = schema.Text("x-kubernetes-map-type");
        string type = schema.Text("type");
        if (schema.Has("x-kubernetes-map-type"))
        {
            Validating.OneOf(errors, path.Child("x-kubernetes-map-type"), map, "atomic", "granular");
            if (type != "object")
            {
                errors.Add(FieldError.Invalid(path.Child("type"), type, "must be object if x-kubernetes-map-type is specified"));
            }
        }

        if (!schema.Has("x-kubernetes-list-type"))
        {
            if (schema.HasItems("x-kubernetes-list-map-keys"))
            {
                errors.Add(FieldError.Required(path.Child("x-kubernetes-list-type"),
                    "must be map if x-kubernetes-list-map-keys is non-empty"));
            }

            return;
        }

        Validating.OneOf(errors, path.Child("x-kubernetes-list-type"), list, "atomic", "set", "map");
        if (type != "array")
        {
            errors.Add(FieldError.Invalid(path.Child("type"), type, "must be array if x-kubernetes-list-type is specified"));
        }

        if (list == "map")
        {
            Keys(errors, schema, path);
        }
    }

    private static void Keys(List<FieldError> errors, JsonObject schema, FieldPath path)
    {
        string[] keys = [.. schema.Texts("x-kubernetes-list-map-keys")];
        JsonObject? items = schema.Object("items");
        if (keys.Length == 0)
        {
            errors.Add(FieldError.Required(path.Child("x-kubernetes-list-map-keys"), "must not be empty if x-kubernetes-list-type is map"));
        }

        if (keys.Distinct().Count() < keys.Length)
        {
            errors.Add(FieldError.Invalid(path.Child("x-kubernetes-list-map-keys"), schema["x-kubernetes-list-map-keys"],
                "must not contain duplicate entries"));
        }

        foreach (string key in keys)
        {
            if (items.Object("properties").Object(key) is not { } property)
            {
                errors.Add(FieldError.Invalid(path.Child("x-kubernetes-list-map-keys"), schema["x-kubernetes-list-map-keys"],
                    "entries must all be names of item properties"));
            }
            else if (!items.Texts("required").Contains(key) && !property.Has("default"))
            {
                errors.Add(FieldError.Required(path.Child("items", "properties").Key(key).Child("default"),
                    "this property is in x-kubernetes-list-map-keys, so it must have a default or be a required property"));
            }
        }
    }

    /// <summary>Validates allOf, anyOf, oneOf and not: they may refer only to fields that are also declared outside them.</summary>
    private static void Conditions(List<FieldError> errors, JsonObject conditions, JsonObject? declared, FieldPath path,
        FieldPath declaredPath, bool intOrString)
    {
        foreach (string junctor in (string[])["allOf", "anyOf", "oneOf"])
        {
            int i = 0;
            foreach (JsonObject one in conditions.Items(junctor))
            {
                Condition(errors, one, declared, path.Child(junctor).Index(i++), declaredPath, intOrString);
            }
        }

        if (conditions.Object("not") is { } not)
        {
            Condition(errors, not, declared, path.Child("not"), declaredPath, intOrString);
        }
    }

    private static void Condition(List<FieldError> errors, JsonObject one, JsonObject? declared, FieldPath path, FieldPath declaredPath,
        bool intOrString)
    {
        foreach ((string field, string why) in OutsideOnly.Where(
            f => one.Has(f.Field) && one.BoolOrNull(f.Field) != false && one[f.Field].AsText() != ""))
        {
            // An int-or-string field may list the types integer and string here.
            if (!(field == "type" && intOrString && one.Text("type") is "integer" or "string"))
            {
                errors.Add(FieldError.Forbidden(path.Child(field), why));
            }
        }

        foreach ((string name, JsonNode? child) in one.Object("properties") ?? [])
        {
            FieldPath at = declaredPath.Child("properties").Key(name);
            if (declared.Object("properties").Object(name) is { } property)
            {
                Condition(errors, child as JsonObject ?? [], property, path.Child("properties").Key(name), at,
                    property.Bool("x-kubernetes-int-or-string"));
            }
            else if (!declared.Bool("x-kubernetes-preserve-unknown-fields") || declared.Has("properties"))
            {
                errors.Add(FieldError.Required(at, $"because it is defined in {path.Child("properties").Key(name)}"));
            }
        }

        if (one.Object("items") is { } items)
        {
            Condition(errors, items, declared.Object("items"), path.Child("items"), declaredPath.Child("items"),
                declared.Object("items").Bool("x-kubernetes-int-or-string"));
        }

        Conditions(errors, one, declared, path, declaredPath, intOrString);
    }
}
