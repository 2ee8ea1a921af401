using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Structural;
using Kapell.Machinery.Views;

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
    private static readonly string[] Unsupported =
        ["id", "$schema", "additionalItems", "patternProperties", "definitions", "dependencies", "$ref"];

    private static readonly (string Name, string Type)[] Standard = [("apiVersion", "string"), ("kind", "string"), ("metadata", "object")];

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
        ("x-kubernetes-validations", "must be empty to be structural"),
    ];

    /// <param name="hasStatus">True if the status subresource is enabled, which restricts the keywords at the schema's root.</param>
    /// <param name="stored">The CRD before an update.</param>
    public static List<FieldError> Validate(JsonObject schema, FieldPath path, bool hasStatus, JsonObject? stored)
    {
        List<FieldError> errors = [];
        IEnumerable<string> keywords = schema.Where(static f => f.Value is not null && f.Value.AsText() != "" && f.Value.AsBool() != false)
            .Select(static f => f.Key).Concat(Respelled.EmptyFieldsOf(schema));
        if (hasStatus && keywords.Except(AtRoot).Any())
        {
            errors.Add(FieldError.InvalidWithoutValue(path,
                $"only [{string.Join(' ', AtRoot)}] fields are allowed at the root of the schema if the status subresource is enabled"));
        }

        if (schema.Bool("nullable"))
        {
            errors.Add(FieldError.Forbidden(path.Child("nullable"), "nullable cannot be true at the root"));
        }

        if (schema.Text("type") is { } type && type != "object" && !(type.Length == 0 && MayLackType(schema)))
        {
            errors.Add(type.Length == 0 ? FieldError.Required(path.Child("type"), "must not be empty at the root")
                : FieldError.Invalid(path.Child("type"), type, "must be object at the root"));
        }

        if (schema.Has("additionalProperties"))
        {
            errors.Add(FieldError.Forbidden(path.Child("additionalProperties"), "must not be used at the root"));
        }

        Check(errors, schema, path, "");
        RootFields(errors, schema, path);
        DeclaredOutside(errors, schema, schema, path, path);
        if (errors.Count == 0)
        {
            // Compile the CEL rules only for a valid schema: otherwise they would cause misleading follow-up errors.
            StructuralSchema structural = StructuralSchema.Read(schema);
            errors = RuleValidation.Validate(structural, path, stored);
            if (errors.Count == 0)
            {
                Defaults(errors, structural, path);
            }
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
        if (place.Length == 0 || schema.Bool("x-kubernetes-embedded-resource"))
        {
            StandardFields(errors, schema, path);
        }

        foreach ((string name, JsonNode? child) in schema.Object("properties") ?? [])
        {
            if (child is JsonObject property)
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
            Check(errors, additional, path.Child("additionalProperties"), "specified object fields");
        }

        foreach ((JsonObject condition, FieldPath at) in Conditions(WithoutIntOrString(schema), path))
        {
            Condition(errors, condition, at);
        }
    }

    private static bool MayLackType(JsonObject schema) =>
        schema.Bool("x-kubernetes-int-or-string") || schema.Bool("x-kubernetes-preserve-unknown-fields");

    /// <summary>Validates the declarations of apiVersion, kind and metadata in the root or in an embedded resource.</summary>
    private static void StandardFields(List<FieldError> errors, JsonObject schema, FieldPath path)
    {
        foreach ((string name, string type) in Standard)
        {
            if (schema.Object("properties", name) is not { } property)
            {
                continue;
            }

            FieldPath at = path.Child("properties").Key(name);
            if (property.Text("type") != type)
            {
                errors.Add(FieldError.Invalid(at.Child("type"), property.Text("type"), "must be " + type));
            }

            Forbid(errors, property, at, "x-kubernetes-embedded-resource", "must not be used inside of resource meta");
        }
    }

    private static void RootFields(List<FieldError> errors, JsonObject schema, FieldPath path)
    {
        FieldPath properties = path.Child("properties");
        foreach ((string name, _) in Standard)
        {
            Forbid(errors, schema.Object("properties", name), properties.Key(name), "default", "must not be set in top-level " + name);
        }

        JsonObject metadata = schema.Object("properties", "metadata") ?? [];
        if (metadata.Any(static f => f.Key is not ("type" or "default" or "properties" or "example" or "externalDocs"))
            || (metadata.Object("properties") ?? []).Any(static f => f.Key is not ("name" or "generateName")))
        {
            errors.Add(FieldError.Forbidden(properties.Key("metadata"),
                "must not specify anything other than name and generateName, but metadata is implicitly specified"));
        }
    }

    /// <summary>Refuses a keyword in a schema and in its properties at any depth.</summary>
    private static void Forbid(List<FieldError> errors, JsonNode? schema, FieldPath path, string keyword, string why)
    {
        if (schema.Has(keyword))
        {
            errors.Add(FieldError.Forbidden(path.Child(keyword), why));
        }

        foreach ((string name, JsonNode? property) in schema.Object("properties") ?? [])
        {
            Forbid(errors, property, path.Child("properties").Key(name), keyword, why);
        }
    }

    /// <summary>Validates each default as a value of its schema. Like upstream, it does not look below additionalProperties.</summary>
    private static void Defaults(List<FieldError> errors, StructuralSchema schema, FieldPath path, bool isInMetadata = false)
    {
        if (schema.Default is { } value)
        {
            FieldPath at = path.Child("default");
            if (!isInMetadata && Pruning.WouldChange(value, schema))
            {
                errors.Add(FieldError.Invalid(at, value, "must not have unknown fields"));
            }

            List<FieldError> faults = [.. EmbeddedResources.Validate(value, schema, at), .. ValueValidation.Validate(value, schema, at)];
            faults.RemoveAll(static fault => fault.Type == FieldErrorType.Duplicate); // list types hold only for objects
            errors.AddRange(faults.Count > 0 ? faults : CustomRules.CheckDefault(schema, at, isRoot: schema.Json.Parent is null));
        }

        if (schema.Items is { } items)
        {
            Defaults(errors, items, path.Child("items"), isInMetadata);
        }

        foreach ((string name, StructuralSchema property) in schema.Properties)
        {
            Defaults(errors, property, path.Child("properties").Key(name), isInMetadata || (schema.IsEmbedded && name == "metadata"));
        }
    }

    private static void Plain(List<FieldError> errors, JsonObject schema, FieldPath path, string place)
    {
        string type = schema.Text("type");
        if (type.Length == 0 && !MayLackType(schema) && place.Length > 0)
        {
            errors.Add(FieldError.Required(path.Child("type"), "must not be empty for " + place));
        }
        else if (type.Length > 0 && !Types.Contains(type))
        {
            errors.Add(FieldError.NotSupported(path.Child("type"), type, Types));
        }

        if (type == "array" && !schema.Has("items"))
        {
            errors.Add(FieldError.Required(path.Child("items"), "must be specified"));
        }

        Keywords(errors, schema, path);
        Embedded(errors, schema, path, type);
        RuleValidation.Fields(errors, schema, path);
    }

    /// <summary>Validates the keywords whose rules also hold inside allOf, anyOf, oneOf and not.</summary>
    private static void Keywords(List<FieldError> errors, JsonObject schema, FieldPath path)
    {
        foreach (string field in Unsupported.Where(f => schema.Has(f) && !(f == "id" && schema.Text(f).Length == 0)))
        {
            errors.Add(FieldError.Forbidden(path.Child(field), field + " is not supported"));
        }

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
                    "must be a valid regular expression, but isn't: error parsing regexp: " + e.Message));
            }
        }

        if (schema["items"] is not (null or JsonObject))
        {
            errors.Add(FieldError.Forbidden(path.Child("items"), "items must be a schema object and not an array"));
        }

        JsonNode? additional = schema["additionalProperties"];
        if (additional is not (null or JsonObject) && additional.AsBool() is null)
        {
            errors.Add(FieldError.Invalid(path.Child("additionalProperties"), additional, "boolean or JSON schema expected"));
        }
        else if (additional is not null && additional.AsBool() != true && schema.Object("properties") is { Count: > 0 })
        {
            errors.Add(FieldError.Forbidden(path.Child("additionalProperties"),
                "additionalProperties and properties are mutual exclusive"));
        }

        if (schema.BoolOrNull("x-kubernetes-preserve-unknown-fields") == false)
        {
            errors.Add(FieldError.Invalid(path.Child("x-kubernetes-preserve-unknown-fields"), false, "must be true or undefined"));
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

        if (schema.Bool("x-kubernetes-int-or-string"))
        {
            errors.Add(FieldError.Invalid(path.Child(Is), true, "must be false if x-kubernetes-int-or-string is true"));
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
        else if (schema.HasItems("x-kubernetes-list-map-keys"))
        {
            errors.Add(FieldError.Invalid(path.Child("x-kubernetes-list-type"), list,
                "must be map if x-kubernetes-list-map-keys is non-empty"));
        }

        if (list is "set" or "map" && schema.Object("items") is { } items)
        {
            IdentifiedItems(errors, items, list, path.Child("items"));
        }
    }

    private static void IdentifiedItems(List<FieldError> errors, JsonObject items, string list, FieldPath path)
    {
        if (items.Bool("nullable"))
        {
            errors.Add(FieldError.Forbidden(path.Child("nullable"), "cannot be nullable when x-kubernetes-list-type is " + list));
        }

        const string MustBeAtomic = "must be atomic as item of a list with x-kubernetes-list-type=set";
        (string Keyword, string Why)? fault = (list, items.Text("type")) switch
        {
            ("map", not "object") => ("type", "must be object if parent array's x-kubernetes-list-type is map"),
            ("set", "array") when items.Text("x-kubernetes-list-type") is "set" or "map" => ("x-kubernetes-list-type", MustBeAtomic),
            ("set", "object") when items.Text("x-kubernetes-map-type") != "atomic" => ("x-kubernetes-map-type", MustBeAtomic),
            _ => null,
        };
        if (fault is (string keyword, string why))
        {
            errors.Add(FieldError.Invalid(path.Child(keyword), items.Text(keyword), why));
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
            else if (property.Text("type") is "array" or "object")
            {
                errors.Add(FieldError.Invalid(path.Child("items", "properties").Key(key).Child("type"), property.Text("type"),
                    "must be a scalar type if parent array's x-kubernetes-list-type is map"));
            }
            else if (property.Bool("nullable"))
            {
                errors.Add(FieldError.Forbidden(path.Child("items", "properties").Key(key).Child("nullable"),
                    "this property is in x-kubernetes-list-map-keys, so it cannot be nullable"));
            }
            else if (!items.Texts("required").Contains(key) && !property.Has("default"))
            {
                errors.Add(FieldError.Required(path.Child("items", "properties").Key(key).Child("default"),
                    "this property is in x-kubernetes-list-map-keys, so it must have a default or be a required property"));
            }
        }
    }

    /// <summary>Returns the schemas in allOf, anyOf, oneOf and not.</summary>
    private static IEnumerable<(JsonObject Schema, FieldPath Path)> Conditions(JsonObject schema, FieldPath path)
    {
        foreach (string junctor in (string[])["allOf", "anyOf", "oneOf"])
        {
            foreach ((int i, JsonObject one) in schema.Items(junctor).Index())
            {
                yield return (one, path.Child(junctor).Index(i));
            }
        }

        if (schema.Object("not") is { } not)
        {
            yield return (not, path.Child("not"));
        }
    }

    /// <summary>Leaves out the one condition that may name types: anyOf integer and string, alone or first in allOf.</summary>
    private static JsonObject WithoutIntOrString(JsonObject schema)
    {
        static IEnumerable<JsonObject> Holders(JsonObject schema) => schema.Items("allOf").Take(1).Append(schema).Where(static holder =>
            holder.Array("anyOf") is [JsonObject { Count: 1 } first, JsonObject { Count: 1 } second]
            && first.Text("type") == "integer" && second.Text("type") == "string");

        JsonObject rest = Holders(schema).Any() ? schema.DeepClone().AsObject() : schema;
        foreach (JsonObject holder in Holders(rest))
        {
            holder.Remove("anyOf");
        }

        return rest;
    }

    private static void Condition(List<FieldError> errors, JsonObject one, FieldPath path)
    {
        Keywords(errors, one, path);
        foreach ((string field, string why) in OutsideOnly)
        {
            if (one.Has(field) && (field == "default" || one.BoolOrNull(field) != false))
            {
                errors.Add(FieldError.Forbidden(path.Child(field), why));
            }
        }

        if (one.Object("properties").Has("metadata"))
        {
            errors.Add(FieldError.Forbidden(path.Child("properties").Key("metadata"), "must not be specified in a nested context"));
        }

        foreach ((string name, JsonNode? child) in one.Object("properties") ?? [])
        {
            Condition(errors, child as JsonObject ?? [], path.Child("properties").Key(name));
        }

        if (one.Object("items") is { } items)
        {
            Condition(errors, items, path.Child("items"));
        }

        foreach ((JsonObject inner, FieldPath at) in Conditions(one, path))
        {
            Condition(errors, inner, at);
        }
    }

    /// <summary>Checks that conditions name only declared fields. Upstream checks this only for the conditions of the root.</summary>
    private static void DeclaredOutside(List<FieldError> errors, JsonObject one, JsonNode? declared, FieldPath path, FieldPath declaredPath)
    {
        if (declared is null)
        {
            errors.Add(FieldError.Required(declaredPath, $"because it is defined in {path}"));
            return;
        }

        foreach ((JsonObject inner, FieldPath at) in Conditions(one, path))
        {
            DeclaredOutside(errors, inner, declared, at, declaredPath);
        }

        if (one == declared)
        {
            return;
        }

        foreach ((string name, JsonNode? child) in one.Object("properties") ?? [])
        {
            DeclaredOutside(errors, child as JsonObject ?? [], declared.Object("properties", name), path.Child("properties").Key(name),
                declaredPath.Child("properties").Key(name));
        }

        if (one.Object("items") is { } items)
        {
            DeclaredOutside(errors, items, declared.Object("items"), path.Child("items"), declaredPath.Child("items"));
        }
    }
}
