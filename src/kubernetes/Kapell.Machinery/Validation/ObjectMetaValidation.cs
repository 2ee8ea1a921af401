using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Machinery;

/// <summary>
/// Validates an object name and returns the error messages, none if it is valid. <paramref name="prefix"/> is true for a generateName, to
/// which a suffix will be appended.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public delegate IReadOnlyList<string> NameCheck(string name, bool prefix);

/// <summary>The checks that resources use for metadata.name and metadata.generateName.</summary>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/api/validation/generic.go</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class NameChecks
{
    /// <summary>Requires an RFC 1123 subdomain, as most resources do.</summary>
    public static NameCheck Dns1123Subdomain { get; } = (name, prefix) => Names.IsDns1123Subdomain(Mask(name, prefix));

    /// <summary>Requires an RFC 1123 label, as namespaces do.</summary>
    public static NameCheck Dns1123Label { get; } = (name, prefix) => Names.IsDns1123Label(Mask(name, prefix));

    /// <summary>Requires an RFC 1035 label, which starts with a letter.</summary>
    public static NameCheck Dns1035Label { get; } = (name, prefix) => Names.IsDns1035Label(Mask(name, prefix));

    /// <summary>Requires a valid URL path segment, as RBAC objects do.</summary>
    public static NameCheck PathSegment { get; } = (name, prefix) => prefix ? Names.IsPathSegmentPrefix(name) : Names.IsPathSegment(name);

    // A prefix may end with a dash, because a suffix follows. As upstream, the last two characters are replaced by one letter.
    private static string Mask(string name, bool prefix) =>
        prefix && name.Length > 1 && name.EndsWith('-') ? name[..^2] + "a" : name;
}

/// <summary>
/// Validates the <c>metadata</c> that all kinds share. Field types must already match the schema; a field of another type is treated as
/// absent.
/// </summary>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/api/validation/objectmeta.go</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class ObjectMetaValidation
{
    /// <summary>The limit for the total size of an object's annotation keys and values, in bytes.</summary>
    public const int AnnotationBytesMax = 256 * 1024;

    /// <summary>Validates an object's metadata, including its name, namespace, labels and annotations.</summary>
    /// <param name="metadata">The <c>metadata</c> object itself, after name generation.</param>
    public static List<FieldError> Validate(JsonObject metadata, bool namespaced, NameCheck nameCheck, FieldPath path)
    {
        using JsonIndex index = IndexOf(metadata, path);
        return Validate(index.Root, namespaced, nameCheck);
    }

    internal static List<FieldError> Validate(JsonView metadata, bool namespaced, NameCheck nameCheck)
    {
        List<FieldError> errors = [];
        FieldPath path = metadata.Path;
        string generateName = Text(metadata, "generateName"u8);
        string name = Text(metadata, "name"u8);
        if (generateName.Length > 0)
        {
            AddInvalid(errors, path.Child("generateName"), generateName, nameCheck(generateName, true));
        }

        if (name.Length == 0)
        {
            errors.Add(FieldError.Required(path.Child("name"), "name or generateName is required"));
        }
        else
        {
            AddInvalid(errors, path.Child("name"), name, nameCheck(name, false));
        }

        ValidateNamespace(Text(metadata, "namespace"u8), namespaced, path.Child("namespace"), errors);
        ValidateGeneration(metadata, least: long.MinValue, errors);
        ValidateLabels(metadata.Field("labels"u8), errors);
        ValidateAnnotations(metadata.Field("annotations"u8), errors);
        ValidateOwners(metadata.Field("ownerReferences"u8), errors);
        ValidateFinalizers(metadata.Field("finalizers"u8), errors);
        ValidateManagedFields(metadata.Field("managedFields"u8), errors);
        return errors;
    }

    /// <summary>
    /// Validates a metadata update: immutable fields, resourceVersion, generation, and no new finalizers during deletion.
    /// </summary>
    public static List<FieldError> ValidateUpdate(JsonObject metadata, JsonObject old, FieldPath path)
    {
        using JsonIndex now = IndexOf(metadata, path), before = IndexOf(old, path);
        return ValidateUpdate(now.Root, before.Root, checksUnchanged: true);
    }

    /// <param name="checksUnchanged">False to skip the lists and maps that have their old bytes.</param>
    internal static List<FieldError> ValidateUpdate(JsonView metadata, JsonView old, bool checksUnchanged)
    {
        JsonView Changed(ReadOnlySpan<byte> name) =>
            metadata.Field(name) is { Exists: true } value && (checksUnchanged || !value.Bytes.SequenceEqual(old.Field(name).Bytes))
                ? value : default;

        List<FieldError> errors = [];
        if (old.Field("deletionTimestamp"u8).Exists)
        {
            string[] extra = [.. Texts(Changed("finalizers"u8)).Except(Texts(old.Field("finalizers"u8))).Order(StringComparer.Ordinal)];
            if (extra.Length > 0)
            {
                string shown = "[]string{" + string.Join(", ", extra.Select(e => "\"" + e + "\"")) + "}";
                errors.Add(FieldError.Forbidden(metadata.Path.Child("finalizers"),
                    "no new finalizers can be added if the object is being deleted, found new finalizers " + shown));
            }
        }

        if (Text(metadata, "resourceVersion"u8).IsEmpty)
        {
            errors.Add(FieldError.Invalid(metadata.Path.Child("resourceVersion"), "", "must be specified for an update"));
        }

        ValidateGeneration(metadata, old.Field("generation"u8).AsLong() ?? 0, errors);
        foreach (string field in (ReadOnlySpan<string>)
            ["name", "namespace", "uid", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds"])
        {
            JsonView value = metadata.Field(field), stored = old.Field(field);
            if (!value.DeepEquals(stored) && !(IsEmptyText(value) && IsEmptyText(stored)))
            {
                JsonNode? shown = value.ToNode() ?? (field is "name" or "namespace" or "uid" ? "" : null);
                errors.Add(FieldError.Invalid(metadata.Path.Child(field), shown, "field is immutable"));
            }
        }

        ValidateLabels(Changed("labels"u8), errors);
        ValidateAnnotations(Changed("annotations"u8), errors);
        ValidateOwners(Changed("ownerReferences"u8), errors);
        ValidateManagedFields(Changed("managedFields"u8), errors);
        ValidateFinalizers(Changed("finalizers"u8), errors);
        return errors;
    }

    /// <summary>Validates label keys and values, also those of pod templates and selectors.</summary>
    public static List<FieldError> ValidateLabels(JsonObject? labels, FieldPath path) => Check(labels, path, ValidateLabels);

    /// <summary>Validates annotation keys and the annotations' total size.</summary>
    public static List<FieldError> ValidateAnnotations(JsonObject? annotations, FieldPath path) =>
        Check(annotations, path, ValidateAnnotations);

    /// <summary>Validates a metav1.LabelSelector, such as a workload's spec.selector.</summary>
    /// <remarks>Kubernetes: k8s.io/apimachinery/pkg/apis/meta/v1/validation ValidateLabelSelector</remarks>
    public static List<FieldError> ValidateLabelSelector(JsonObject? selector, FieldPath path)
    {
        List<FieldError> errors = ValidateLabels(selector?["matchLabels"] as JsonObject, path.Child("matchLabels"));
        JsonArray expressions = selector?["matchExpressions"] as JsonArray ?? [];
        for (int i = 0; i < expressions.Count; i++)
        {
            if (expressions[i] is not JsonObject expression)
            {
                continue;
            }

            FieldPath at = path.Child("matchExpressions").Index(i);
            string[] values = [.. expression.Texts("values")];
            string op = expression.Text("operator");
            if (op is "In" or "NotIn" && values.Length == 0)
            {
                errors.Add(FieldError.Required(at.Child("values"), "must be specified when `operator` is 'In' or 'NotIn'"));
            }
            else if (op is "Exists" or "DoesNotExist" && values.Length > 0)
            {
                errors.Add(FieldError.Forbidden(at.Child("values"), "may not be specified when `operator` is 'Exists' or 'DoesNotExist'"));
            }
            else if (op is not ("In" or "NotIn" or "Exists" or "DoesNotExist"))
            {
                errors.Add(FieldError.Invalid(at.Child("operator"), op, "not a valid selector operator"));
            }

            string key = expression.Text("key");
            AddInvalid(errors, at.Child("key"), key, Names.IsQualifiedName(key));
            for (int v = 0; v < values.Length; v++)
            {
                FieldPath valuePath = at.Child("values").Index(v);
                AddInvalid(errors, valuePath, values[v], Names.IsLabelValue(values[v]));
            }
        }

        return errors;
    }

    /// <summary>Adds an error for each message of a check of <see cref="Names"/>.</summary>
    internal static void AddInvalid(List<FieldError> errors, FieldPath path, string value, IReadOnlyList<string> messages)
    {
        for (int i = 0; i < messages.Count; i++)
        {
            errors.Add(FieldError.Invalid(path, value, messages[i]));
        }
    }

    private static JsonIndex IndexOf(JsonObject tree, FieldPath path) => new(JsonBytes.Of(tree), ValueSchema.AnyJson, path);

    private static List<FieldError> Check(JsonObject? map, FieldPath path, Action<JsonView, List<FieldError>> validate)
    {
        List<FieldError> errors = [];
        using JsonIndex? index = map is null ? null : IndexOf(map, path);
        validate(index?.Root ?? default, errors);
        return errors;
    }

    private static void AddInvalid(List<FieldError> errors, JsonView field, string value, IReadOnlyList<string> messages)
    {
        if (messages.Count > 0)
        {
            AddInvalid(errors, field.Path, value, messages);
        }
    }

    private static void ValidateLabels(JsonView labels, List<FieldError> errors)
    {
        foreach ((string key, string value) in new MapView(labels))
        {
            AddInvalid(errors, labels, key, Names.IsQualifiedName(key));
            AddInvalid(errors, labels, value, Names.IsLabelValue(value));
        }
    }

    private static void ValidateAnnotations(JsonView annotations, List<FieldError> errors)
    {
        MapView map = new(annotations);
        foreach (string key in map.Keys())
        {
            AddInvalid(errors, annotations, key, Names.IsQualifiedName(key.ToLowerInvariant()));
        }

        // No value is larger than its JSON, so most need not be decoded.
        if (annotations.Bytes.Length > AnnotationBytesMax
            && map.ToDictionary().Sum(static a => System.Text.Encoding.UTF8.GetByteCount(a.Key + a.Value)) > AnnotationBytesMax)
        {
            errors.Add(FieldError.TooLong(annotations.Path, AnnotationBytesMax));
        }
    }

    private static void ValidateNamespace(string value, bool namespaced, FieldPath path, List<FieldError> errors)
    {
        if (!namespaced && value.Length > 0)
        {
            errors.Add(FieldError.Forbidden(path, "not allowed on this type"));
        }
        else if (namespaced && value.Length == 0)
        {
            errors.Add(FieldError.Required(path, ""));
        }
        else if (namespaced)
        {
            AddInvalid(errors, path, value, Names.IsDns1123Label(value));
        }
    }

    private static void ValidateGeneration(JsonView metadata, long least, List<FieldError> errors)
    {
        long generation = metadata.Field("generation"u8).AsLong() ?? 0;
        if (generation < 0)
        {
            errors.Add(FieldError.Invalid(metadata.Path.Child("generation"), generation, "must be greater than or equal to 0"));
        }

        if (generation < least)
        {
            errors.Add(FieldError.Invalid(metadata.Path.Child("generation"), generation, "must not be decremented"));
        }
    }

    private static void ValidateOwners(JsonView owners, List<FieldError> errors)
    {
        static string Title(JsonView owner) => $"{Text(owner, "kind"u8)}/{Text(owner, "name"u8)}";

        JsonView controller = default;
        FieldError? ofList = null; // it quotes the whole list, so only once
        foreach (JsonView owner in owners.IsList ? owners : default)
        {
            if (!owner.IsObject)
            {
                continue;
            }

            ValidateOwner(owner, errors);
            bool isController = owner.Field("controller"u8).AsBool() == true;
            if (isController && controller.Exists)
            {
                errors.Add((ofList ??= FieldError.Invalid(owners.Path, owners.ToNode(), "")) with
                {
                    Detail = "Only one reference can have Controller set to true. "
                        + $"Found \"true\" in references for {Title(controller)} and {Title(owner)}",
                });
            }
            else if (isController)
            {
                controller = owner;
            }
        }
    }

    private static void ValidateOwner(JsonView owner, List<FieldError> errors)
    {
        string apiVersion = Text(owner, "apiVersion"u8);
        if (apiVersion.AsSpan().Count('/') > 1 || apiVersion.EndsWith('/'))
        {
            errors.Add(FieldError.Invalid(owner.Path.Child("apiVersion"), apiVersion, "must be <group>/<version> or <version>"));
        }

        foreach (string field in (ReadOnlySpan<string>)["apiVersion", "kind", "name", "uid"])
        {
            if (new TextView(owner.Field(field)).IsEmpty)
            {
                errors.Add(FieldError.Required(owner.Path.Child(field), "must not be empty"));
            }
        }

        if (apiVersion == "v1" && Text(owner, "kind"u8) == "Event")
        {
            errors.Add(FieldError.Invalid(owner.Path, owner.ToNode(), "/v1, Kind=Event is disallowed from being an owner"));
        }
    }

    private static void ValidateFinalizers(JsonView finalizers, List<FieldError> errors)
    {
        List<string> names = Texts(finalizers);
        foreach (string name in names)
        {
            AddInvalid(errors, finalizers, name, Names.IsQualifiedName(name));
        }

        if (names.Contains("orphan") && names.Contains("foregroundDeletion"))
        {
            errors.Add(
                FieldError.Invalid(finalizers.Path, finalizers.ToNode(), "finalizer foregroundDeletion and orphan cannot be both set"));
        }
    }

    private static void ValidateManagedFields(JsonView entries, List<FieldError> errors)
    {
        foreach (JsonView entry in entries.IsList ? entries : default)
        {
            if (!entry.IsObject)
            {
                continue;
            }

            FieldPath at = entry.Path;
            TextView operation = Text(entry, "operation"u8), fieldsType = Text(entry, "fieldsType"u8);
            if (operation.IsEmpty)
            {
                errors.Add(FieldError.Required(at.Child("operation"), "must not be empty"));
            }
            else if (operation != "Update" && operation != "Apply")
            {
                errors.Add(FieldError.NotSupported(at.Child("operation"), operation.Text, ["Apply", "Update"]));
            }

            if (!fieldsType.IsEmpty && fieldsType != "FieldsV1")
            {
                errors.Add(FieldError.Invalid(at.Child("fieldsType"), fieldsType.Text, "must be `FieldsV1`"));
            }

            ValidateFieldManager(Text(entry, "manager"u8), at.Child("manager"), errors);
            if (Text(entry, "subresource"u8).Text.Length > 256)
            {
                errors.Add(FieldError.TooLong(at.Child("subresource"), 256));
            }
        }
    }

    /// <summary>Validates the name of a field manager: printable characters, at most 128 bytes.</summary>
    public static void ValidateFieldManager(string manager, FieldPath path, List<FieldError> errors)
    {
        if (System.Text.Encoding.UTF8.GetByteCount(manager) > 128)
        {
            errors.Add(FieldError.TooLong(path, 128));
        }

        int at = 0;
        foreach (System.Text.Rune rune in manager.EnumerateRunes())
        {
            if (System.Text.Rune.IsControl(rune) || (System.Text.Rune.IsWhiteSpace(rune) && rune.Value != ' '))
            {
                errors.Add(FieldError.Invalid(path, manager, $"invalid character U+{rune.Value:X4} (at position {at})"));
            }

            at += rune.Utf8SequenceLength;
        }
    }

    private static TextView Text(JsonView owner, ReadOnlySpan<byte> name) => new(owner.Field(name));

    private static bool IsEmptyText(JsonView value) => !value.Exists || value.AsText() == "";

    private static List<string> Texts(JsonView list) => [.. new ListView<string>(list, static item => item.AsText() ?? "")];
}
