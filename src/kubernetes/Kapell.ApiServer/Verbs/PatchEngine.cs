using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;
using Kapell.Machinery.Apply;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Patches;
using Kapell.Machinery.Schemas;

namespace Kapell.ApiServer.Verbs;

/// <summary>A checked patch, which can be applied again after a conflict.</summary>
/// <param name="Config">The configuration of a server-side apply; null for other patch types.</param>
/// <param name="Strict">The strict decoding errors of the patch itself.</param>
internal sealed record Patch(PatchType Type, byte[] Body, bool Force, JsonObject? Config, IReadOnlyList<string> Strict);

/// <summary>Applies a patch to the stored object, then decodes and defaults the result.</summary>
/// <remarks>Kubernetes: apiserver/pkg/endpoints/handlers/patch.go</remarks>
internal sealed class PatchEngine(Decoder decoder)
{
    public Patch Prepare(VerbRequest request, PatchType type, byte[] body, bool force)
    {
        if (type != PatchType.Apply)
        {
            string prefix = type == PatchType.Json ? "json patch " : "";
            return new Patch(type, body, force, null, [.. Check(type, body).Select(d => prefix + d)]);
        }

        request.FieldsAreTracked = true;
        byte[] json = FromYaml(body, out List<string> repeated);
        request.RepeatedKeys = repeated;
        (GroupVersionKind kind, TypeSchema? schema) = Target(request);
        if (schema is null)
        {
            throw new StatusException(Status.UnsupportedMediaType($"apply is not possible for {kind}: the server has no schema for it"));
        }

        return new Patch(type, body, force, decoder.Applied(json, kind, schema, request), []);
    }

    public JsonObject Produce(VerbRequest request, Patch patch, JsonObject? current)
    {
        ResourceDefinition definition = request.Definition;
        SubresourceDefinition? sub = request.Subresource;
        if (patch.Config is { } config)
        {
            return ProduceApplied(request, patch, config, current);
        }

        if (current is null)
        {
            throw new StatusException(Status.NotFound(definition.GroupResource, request.Name));
        }

        if (sub?.View is { } view && sub.Merge is { } merge)
        {
            TypeSchema? viewSchema = decoder.SchemaOf(sub.Kind);
            JsonObject applied = Apply(patch, view(current), viewSchema, definition.Custom is not null);
            merge(current, decoder.Patched(applied, viewSchema, request, () => Shown(patch, applied), patch.Strict));
            return current;
        }

        TypeSchema? schema = decoder.SchemaOf(definition);
        bool isCustom = definition.Custom is not null;
        current["apiVersion"] = definition.GroupVersionKind.ApiVersion; // a custom resource may be stored in a version that was removed
        current["kind"] = definition.Kind;
        JsonObject document = Apply(patch, current, schema, isCustom);
        if (patch.Type != PatchType.Strategic) // upstream ignores the kind in a strategic merge patch
        {
            decoder.CheckPatchedKind(document, request, () => Shown(patch, document));
        }

        // The largest parts were decoded when they were stored. Unless the patch may touch them, a placeholder is decoded instead.
        JsonNode? spec = !isCustom && Spares(patch, "\"spec\""u8) ? Exchange(document, "spec", new JsonObject()) : null;
        JsonNode? managers = !isCustom && Spares(patch, "managedFields"u8)
            ? Exchange(document.Object("metadata"), "managedFields", new JsonArray(new JsonObject())) : null;
        JsonObject Whole(JsonObject part)
        {
            Exchange(part, "spec", spec);
            Exchange(part.Object("metadata"), "managedFields", managers);
            return part;
        }

        JsonObject patched = Whole(decoder.Patched(document, schema, request, () => Shown(patch, Whole(document)), patch.Strict));
        if (sub is not { NeedsDefaults: false })
        {
            definition.Default?.Invoke(patched);
        }

        return patched;
    }

    /// <summary>True if a merge patch certainly lacks the name, also in an escaped form.</summary>
    private static bool Spares(Patch patch, ReadOnlySpan<byte> name) =>
        patch.Type != PatchType.Json && patch.Body.AsSpan().IndexOf(name) < 0 && patch.Body.AsSpan().IndexOf("\\u"u8) < 0;

    /// <summary>Replaces a field if it exists and the value is not null, and returns its former value.</summary>
    private static JsonNode? Exchange(JsonObject? owner, string name, JsonNode? value)
    {
        JsonNode? former = owner?[name];
        if (former is not null && value is not null)
        {
            owner![name] = value;
        }

        return former;
    }

    private JsonObject ProduceApplied(VerbRequest request, Patch patch, JsonObject config, JsonObject? current)
    {
        ResourceDefinition definition = request.Definition;
        (GroupVersionKind kind, TypeSchema? schema) = Target(request);
        if (request.Subresource is { View: { } view, Merge: { } merge })
        {
            if (current is null)
            {
                throw new StatusException(Status.NotFound(definition.GroupResource, request.Name));
            }

            ScaleOwners owners = FieldOwnership.ScaleOwnersOf(request, current, decoder.SchemaOf(definition)!);
            JsonObject scale = view(current);
            owners.CopyTo(scale);
            scale = ApplyTo(scale);
            merge(current, scale);
            owners.TakeFrom(scale);
            return current;
        }

        JsonObject result = ApplyTo(current);

        // The configuration's nulls, zeros and spellings have decided the ownership. Decoding turns them into the stored form.
        JsonNode? managers = Exchange(result.Object("metadata"), "managedFields", new JsonArray());
        if (definition.Custom is { } custom)
        {
            custom.ReadApplied(result);
        }
        else
        {
            ObjectDecoder.Decode(result, schema!, out result, out _);
            definition.Default?.Invoke(result);
        }

        Exchange(result.Object("metadata"), "managedFields", managers);
        return result;

        JsonObject ApplyTo(JsonObject? live) => ServerSideApply.Apply(live, config, request.FieldManager, patch.Force, kind.ApiVersion,
            request.SubresourceName, request.Now, schema!, FieldOwnership.FilterOf(request, schema!),
            request.Subresource?.View is null ? request.Versions : null);
    }

    /// <summary>Refuses a malformed patch, independently of the target object.</summary>
    /// <remarks>Kubernetes: apiserver/pkg/endpoints/handlers/patch.go validateAndTranscodePatch, then each patcher's decoding</remarks>
    /// <returns>The patch's duplicate fields.</returns>
    private static List<string> Check(PatchType type, byte[] body)
    {
        List<string> duplicates;
        try
        {
            duplicates = DuplicateFields.In(body);
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException)
        {
            throw new StatusException(Status.BadRequest("invalid JSON patch"));
        }

        Utf8JsonReader reader = new(body);
        reader.Read();
        JsonTokenType first = reader.TokenType;
        bool fits = first == (type == PatchType.Json ? JsonTokenType.StartArray : JsonTokenType.StartObject) || first == JsonTokenType.Null;
        if (!fits)
        {
            string given = first switch
            {
                JsonTokenType.StartObject => "object", JsonTokenType.StartArray => "array", JsonTokenType.String => "string",
                JsonTokenType.Number => "number",
                _ => "bool",
            };
            string wanted = type == PatchType.Json ? "[]handlers.jsonPatchOp" : "map[string]interface {}";
            string prefix = type == PatchType.Strategic ? "" : "error decoding patch: ";
            throw new StatusException(Status.BadRequest($"{prefix}json: cannot unmarshal {given} into Go value of type {wanted}"));
        }

        return duplicates;
    }

    /// <summary>Converts YAML to JSON. Text that begins like JSON may be YAML in flow style, so all of it is checked.</summary>
    private static byte[] FromYaml(byte[] body, out List<string> repeated)
    {
        repeated = [];
        try
        {
            Utf8JsonReader reader = new(body, new JsonReaderOptions { MaxDepth = JsonDepth.Inner });
            while (reader.Read())
            {
                // Read to the end to check that the whole body is valid JSON.
            }

            return body;
        }
        catch (JsonException)
        {
            return Kapell.Machinery.Yaml.YamlToJson.ToUtf8(body, out repeated);
        }
    }

    private static string Shown(Patch patch, JsonObject document) => patch.Type == PatchType.Strategic
        ? GoText.OfJson(patch.Body)
        : System.Text.Encoding.UTF8.GetString(JsonBytes.Of(document));

    private (GroupVersionKind Kind, TypeSchema? Schema) Target(VerbRequest request) => request.Subresource is { View: not null } sub
        ? (sub.Kind, decoder.SchemaOf(sub.Kind))
        : (request.Definition.GroupVersionKind, decoder.SchemaOf(request.Definition));

    private static JsonObject Apply(Patch patch, JsonObject target, TypeSchema? schema, bool custom = false) => patch.Type switch
    {
        PatchType.Json => ApplyOperations(target, patch.Body),
        PatchType.Merge => MergePatch.Apply(target, patch.Body),
        PatchType.Strategic when schema is not null && !custom => StrategicMergePatch.Apply(target, patch.Body, schema),
        _ => throw new StatusException(Status.UnsupportedMediaType(
            "the body of the request was in an unknown format - accepted media types include: application/json-patch+json, "
                + "application/merge-patch+json, application/apply-patch+yaml")),
    };

    /// <summary>Applies a JSON patch. A failed operation gets a generic message, because upstream only logs the details.</summary>
    /// <remarks>Kubernetes: apiserver/pkg/endpoints/handlers/patch.go applyJSPatch</remarks>
    private static JsonObject ApplyOperations(JsonObject target, byte[] operations)
    {
        try
        {
            return JsonPatch.Apply(target, operations);
        }
        catch (StatusException e) when (e.Code == 422)
        {
            throw new StatusException(e.Status with { Message = "the server rejected our request due to an error in our request" });
        }
    }
}
