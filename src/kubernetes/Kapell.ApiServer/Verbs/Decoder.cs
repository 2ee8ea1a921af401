using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Registry.CustomResources;
using Kapell.Kinds;
using Kapell.Machinery;
using Kapell.Machinery.Apply;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Verbs;

/// <summary>Decodes request bodies into objects of an expected kind, honoring the request's fieldValidation.</summary>
internal sealed class Decoder(SchemaSet schemas)
{
    private const string UnknownField = "unknown field \"";

    /// <summary>The schema of a built-in kind; null for an unknown kind, whose bodies are then not checked.</summary>
    public TypeSchema? SchemaOf(GroupVersionKind kind) => schemas.Find(kind);

    public TypeSchema? SchemaOf(ResourceDefinition definition) => definition.Custom?.Typed ?? schemas.Find(definition.SchemaName);

    /// <summary>Decodes a whole object of a resource, built in or custom.</summary>
    /// <exception cref="StatusException">400 in upstream's words.</exception>
    public IndexedObject Object(byte[] json, ResourceDefinition definition, VerbRequest request)
    {
        if (definition.Custom is not { } custom)
        {
            return Object(json, definition.GroupVersionKind, schemas.Find(definition.SchemaName), request);
        }

        CheckKind(json, definition.GroupVersionKind);
        JsonObject obj = custom.Read(RequestBodies.ParseObject(json), out List<string> strict);
        strict.AddRange(DuplicateFields.In(json));
        Judge(strict, request, () => ObjectDecoder.StrictFailure(obj, custom.Typed, strict));
        return new IndexedObject(obj, definition.Schema);
    }

    private static void Judge(List<string> strict, VerbRequest request, Func<StatusException> failure)
    {
        if (request.Validation == FieldValidation.Strict)
        {
            if (request.RepeatedKeys.Count > 0)
            {
                strict.Insert(0, "yaml: unmarshal errors:\n  " + string.Join("\n  ", request.RepeatedKeys));
            }

            if (strict.Count > 0)
            {
                throw failure();
            }
        }

        if (request.Validation == FieldValidation.Warn && request.RepeatedKeys.Count + strict.Count > 0)
        {
            request.Warnings.AddRange(request.RepeatedKeys.Concat(strict).Except(request.Warnings));
        }
    }

    /// <summary>Decodes a whole object.</summary>
    /// <exception cref="StatusException">400 in upstream's words.</exception>
    public IndexedObject Object(byte[] json, GroupVersionKind expected, TypeSchema? schema, VerbRequest request)
    {
        if (schema is null)
        {
            CheckKind(json, expected);
            return new IndexedObject(RequestBodies.ParseObject(json), IndexedObjects.AnyKind.OpenValue);
        }

        // A wrong kind is reported before any other fault. A faultless body has its kind in the result, and needs no second pass.
        IndexedObject obj;
        List<string> strict;
        try
        {
            obj = ObjectDecoder.Index(json, schema, out strict, fields: FieldsText.IsCanonical);
        }
        catch (StatusException)
        {
            CheckKind(json, expected);
            throw;
        }

        (string apiVersion, string kind) = KindOf(obj);
        if (strict.Count > 0 || Mismatch(apiVersion, kind, expected) is not null)
        {
            CheckKind(json, expected);
        }

        Judge(strict, request, () => ObjectDecoder.StrictFailure(obj.Tree, schema, strict));
        return obj;
    }

    /// <summary>Checks a server-side apply configuration. Unknown fields always fail, regardless of fieldValidation.</summary>
    /// <returns>The configuration as it was written: a null or an empty list in it clears a field.</returns>
    /// <exception cref="StatusException">400; 500 for unknown fields, as upstream.</exception>
    public JsonObject Applied(byte[] json, GroupVersionKind expected, TypeSchema schema, VerbRequest request)
    {
        CheckKind(json, expected);
        CustomType? custom = request.Subresource?.View is null ? request.Definition.Custom : null;
        List<string> strict;
        if (custom is null)
        {
            ObjectDecoder.Index(json, schema, out strict).Dispose();

            // A definition's status subresource is a struct without fields, which upstream's apply takes for a free-form object.
            strict.RemoveAll(static error => error.Contains("].subresources.status.", StringComparison.Ordinal));
        }
        else
        {
            custom.Read(RequestBodies.ParseObject(json), out strict);
            strict.AddRange(DuplicateFields.In(json));
        }

        string[] unknown =
        [
            .. strict.Where(static s => s.StartsWith(UnknownField, StringComparison.Ordinal))
                .Select(static s => $".{s[UnknownField.Length..].TrimEnd('"')}: field not declared in schema"),
        ];
        if (unknown.Length == 0)
        {
            JsonObject config = RequestBodies.ParseObject(json);
            Judge(strict, request, () => ObjectDecoder.StrictFailure(config, schema, strict));
            return config;
        }

        string all = unknown.Length == 1 ? unknown[0] : "errors:\n" + string.Join('\n', unknown.Select(static u => "  " + u));
        throw new StatusException(new Status
        {
            Code = 500, Reason = "",
            Message = $"failed to create typed patch object ({request.Namespace}/{request.Name}; {expected.ApiVersion}, "
                + $"Kind={expected.Kind}): {all}",
        });
    }

    /// <summary>Decodes and checks the result of a patch.</summary>
    /// <param name="shown">
    /// Returns the invalid value for upstream's error message: the patched document, or a strategic merge patch itself.
    /// </param>
    /// <param name="ofPatch">The strict decoding errors of the patch itself.</param>
    /// <exception cref="StatusException">422 about the field <c>patch</c>, as upstream.</exception>
    public IndexedObject Patched(
        IndexedObject raw, TypeSchema? schema, VerbRequest request, Func<string> shown, IReadOnlyList<string> ofPatch)
    {
        if (schema is null)
        {
            return raw;
        }

        IndexedObject obj;
        List<string> strict;
        try
        {
            if (request.Subresource?.View is null && request.Definition.Custom is { } custom)
            {
                obj = new IndexedObject(custom.Read(raw.EditTree(), out strict), schema.OpenValue);
            }
            else
            {
                obj = ObjectDecoder.Index(raw.Pack(), schema, out strict, fields: FieldsText.IsCanonical);
            }
        }
        catch (StatusException e) when (e.Status.Code == 400)
        {
            // Keep only the JSON error, without the prefix about the body's kind.
            int at = e.Message.IndexOf(": json: ", StringComparison.Ordinal);
            throw InvalidPatch(shown(), at < 0 ? e.Message : e.Message[(at + 2)..]);
        }

        strict.InsertRange(0, ofPatch);
        Judge(strict, request, () => InvalidPatch(shown(), ObjectDecoder.StrictText(strict)));
        return obj;
    }

    /// <summary>Checks that a patch has not changed the apiVersion or kind.</summary>
    /// <exception cref="StatusException">422 in upstream's words.</exception>
    public void CheckPatchedKind(IndexedObject patched, VerbRequest request, Func<string> shown)
    {
        GroupVersionKind expected = request.Definition.GroupVersionKind;
        (string apiVersion, string kind) = KindOf(patched);
        if (Mismatch(apiVersion, kind, expected) is not { } mismatch)
        {
            return;
        }

        throw request.Definition.Custom is null ? InvalidPatch(shown(), mismatch.Why)
            : new StatusException(Status.Invalid(expected.GroupKind, request.Name, [mismatch.Given.Kind == expected.Kind
                ? FieldError.Invalid(FieldPath.New("apiVersion"), apiVersion, "must be " + expected.ApiVersion)
                : FieldError.Invalid(FieldPath.New("kind"), kind, "must be " + expected.Kind)]));
    }

    private static (string ApiVersion, string Kind) KindOf(IndexedObject obj) =>
        (obj.Root.Field("apiVersion"u8).AsText() ?? "", obj.Root.Field("kind"u8).AsText() ?? "");

    private static StatusException InvalidPatch(string shown, string why) => new(Status.Invalid(
        new GroupKind("", ""), "", [FieldError.Invalid(FieldPath.New("patch"), shown, why)]));

    /// <summary>Checks that the body's apiVersion and kind match the URL; missing ones default to the expected values.</summary>
    /// <remarks>Kubernetes: serializer json.go gvkWithDefaults, then conversion, then AcceptsGroupVersion</remarks>
    private void CheckKind(byte[] json, GroupVersionKind expected)
    {
        (string apiVersion, string kind) = ReadKind(json);
        if (Mismatch(apiVersion, kind, expected) is not var (given, why))
        {
            return;
        }

        bool converts = schemas.Find(given) is not null && given.Kind == expected.Kind
            && InternalPackage(given.Group) == InternalPackage(expected.Group);
        throw new StatusException(Status.BadRequest(converts
            ? $"the API version in the data ({given.ApiVersion}) does not match the expected API version ({expected.ApiVersion})"
            : $"{given.Kind} in version \"{given.Version}\" cannot be handled as a {expected.Kind}: {why}"));
    }

    /// <returns>Null if the apiVersion and kind are empty or the expected ones.</returns>
    private (GroupVersionKind Given, string Why)? Mismatch(string apiVersion, string kind, GroupVersionKind expected)
    {
        if ((kind.Length == 0 || kind == expected.Kind) && (apiVersion.Length == 0 || apiVersion == expected.ApiVersion))
        {
            return null;
        }

        int slash = apiVersion.IndexOf('/', StringComparison.Ordinal);
        GroupVersionKind given = new(
            apiVersion.Length == 0 ? expected.Group : slash < 0 ? "" : apiVersion[..slash],
            apiVersion.Length == 0 ? expected.Version : apiVersion[(slash + 1)..],
            kind.Length == 0 ? expected.Kind : kind);
        string why = schemas.Find(given) is null
            ? $"no kind \"{given.Kind}\" is registered for version \"{given.ApiVersion}\" in scheme \"pkg/api/legacyscheme/scheme.go:30\""
            : $"converting ({given.Version}.{given.Kind}) to ({InternalPackage(expected.Group)}.{expected.Kind}): unknown conversion";
        return (given, why);
    }

    /// <summary>The Go package of a group's internal types, which upstream's error messages name.</summary>
    private static string InternalPackage(string group) => group is "" or "events.k8s.io" ? "core" : group.Split('.')[0];

    private static (string ApiVersion, string Kind) ReadKind(byte[] json)
    {
        string apiVersion = "";
        string kind = "";
        try
        {
            Utf8JsonReader reader = new(json, new JsonReaderOptions { MaxDepth = ObjectDecoder.DepthMax });
            if (!reader.Read() || reader.TokenType != JsonTokenType.StartObject)
            {
                return ("", "");
            }

            while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
            {
                bool isVersion = reader.ValueTextEquals("apiVersion"u8);
                bool isKind = reader.ValueTextEquals("kind"u8);
                reader.Read();
                if ((isVersion || isKind) && reader.TokenType == JsonTokenType.String)
                {
                    (apiVersion, kind) = isVersion ? (reader.GetString()!, kind) : (apiVersion, reader.GetString()!);
                }
                else
                {
                    reader.Skip();
                }
            }
        }
        catch (JsonException)
        {
            // Invalid JSON is reported later by the full decoder.
            return ("", "");
        }

        return (apiVersion, kind);
    }
}
