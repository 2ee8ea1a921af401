using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Kinds;
using Kapell.Machinery;
using Kapell.Machinery.Apply;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Patches;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Verbs;

/// <summary>A checked patch, which can be applied again after a conflict.</summary>
/// <param name="Config">The configuration of a server-side apply; null for other patch types.</param>
/// <param name="Strict">The strict decoding errors of the patch itself.</param>
internal sealed record Patch(PatchType Type, byte[] Body, bool Force, JsonObject? Config, IReadOnlyList<string> Strict)
{
    /// <summary>The parsed body of a merge patch, until an attempt has used it up.</summary>
    public JsonIndex? Parsed { get; set; }
}

/// <summary>Applies a patch to the stored object, then decodes and defaults the result.</summary>
/// <remarks>Kubernetes: apiserver/pkg/endpoints/handlers/patch.go</remarks>
internal sealed class PatchEngine(Decoder decoder)
{
    public Patch Prepare(VerbRequest request, PatchType type, byte[] body, bool force)
    {
        if (type is PatchType.Merge or PatchType.Strategic
            && PatchBody.Index(body, out bool hasDuplicates) is { Root.IsObject: true } parsed && !hasDuplicates)
        {
            return new Patch(type, body, force, null, []) { Parsed = parsed };
        }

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

    public IndexedObject Produce(VerbRequest request, Patch patch, IndexedObject? current)
    {
        ResourceDefinition definition = request.Definition;
        SubresourceDefinition? sub = request.Subresource;
        if (patch.Config is { } config)
        {
            return ProduceApplied(request, patch, config, current?.Copy().EditTree());
        }

        if (current is null)
        {
            throw new StatusException(Status.NotFound(definition.GroupResource, request.Name));
        }

        bool isCustom = definition.Custom is not null;
        TypeSchema? schema = Target(request).Schema;
        IndexedObject document = current.Copy();
        if (sub?.View is { } view && sub.Merge is { } merge)
        {
            IndexedObject applied = Apply(patch, new(view(current.Tree), (schema ?? IndexedObjects.AnyKind).OpenValue), schema, isCustom);
            merge(document.EditTree(), decoder.Patched(applied, schema, request, () => Shown(patch, applied), patch.Strict).EditTree());
            return document;
        }

        ObjectMeta.SetKind(document, definition); // a custom resource may be stored in a version that was removed
        document = Apply(patch, document, schema, isCustom);
        if (patch.Type != PatchType.Strategic) // upstream ignores the kind in a strategic merge patch
        {
            decoder.CheckPatchedKind(document, request, () => Shown(patch, document));
        }

        // An unchanged spec or managedFields was decoded when it was stored. It is emptied for the decoder, and restored afterwards.
        List<JsonView> spared = isCustom || patch.Type == PatchType.Json ? [] : Spare(document.Root, current.Root);
        IndexedObject Whole(IndexedObject part)
        {
            spared.ForEach(stored => stored.In(part.Root).SetJson(stored.Bytes));
            return part;
        }

        IndexedObject patched = Whole(decoder.Patched(document, schema, request, () => Shown(patch, Whole(document)), patch.Strict));
        if (sub is not { NeedsDefaults: false })
        {
            definition.SetDefaults?.Invoke(patched);
        }

        return patched;
    }

    /// <summary>Empties the spec and the managedFields if they still have their stored bytes, and returns the stored ones.</summary>
    private static List<JsonView> Spare(JsonView document, JsonView current)
    {
        List<JsonView> spared = [];
        foreach (JsonView stored in (ReadOnlySpan<JsonView>)[current.Field("spec"u8), ManagerEntries.ListOf(current)])
        {
            bool isTyped = stored is { IsObject: true, Schema.Kind: ValueKind.Object } or { IsList: true, Schema.Kind: ValueKind.List };
            if (isTyped && stored.In(document) is { IsEdited: false } part && part.Bytes.SequenceEqual(stored.Bytes))
            {
                part.SetJson(part.IsList ? "[{}]"u8 : "{}"u8);
                spared.Add(stored);
            }
        }

        return spared;
    }

    private IndexedObject ProduceApplied(VerbRequest request, Patch patch, JsonObject config, JsonObject? current)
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
            return new IndexedObject(current, definition.Schema);
        }

        JsonObject result = ApplyTo(current);

        // The configuration's nulls, zeros and spellings have decided the ownership. Decoding turns them into the stored form.
        JsonNode? managers = null;
        result.Object("metadata")?.Remove("managedFields", out managers);
        IndexedObject decoded = new(result, definition.Schema);
        if (definition.Custom is { } custom)
        {
            custom.ReadApplied(result);
        }
        else
        {
            decoded = ObjectDecoder.Index(decoded.Bytes, schema!, out _);
            definition.SetDefaults?.Invoke(decoded);
        }

        if (managers is not null)
        {
            decoded.Metadata.ManagedFields.Json.SetJson(JsonBytes.Of(managers));
        }

        return decoded;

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

    private static string Shown(Patch patch, IndexedObject document) => patch.Type == PatchType.Strategic
        ? GoText.OfJson(patch.Body)
        : System.Text.Encoding.UTF8.GetString(document.Bytes);

    private (GroupVersionKind Kind, TypeSchema? Schema) Target(VerbRequest request) => request.Subresource is { View: not null } sub
        ? (sub.Kind, decoder.SchemaOf(sub.Kind))
        : (request.Definition.GroupVersionKind, decoder.SchemaOf(request.Definition));

    private static IndexedObject Apply(Patch patch, IndexedObject target, TypeSchema? schema, bool isCustom)
    {
        if (patch.Type == PatchType.Json)
        {
            return new IndexedObject(ApplyOperations(target.EditTree(), patch.Body), (schema ?? IndexedObjects.AnyKind).OpenValue);
        }

        if (patch.Type == PatchType.Strategic && (schema is null || isCustom))
        {
            throw new StatusException(Status.UnsupportedMediaType(
                "the body of the request was in an unknown format - accepted media types include: application/json-patch+json, "
                    + "application/merge-patch+json, application/apply-patch+yaml"));
        }

        using JsonIndex changes = patch.Parsed ?? PatchBody.Object(patch.Body);
        patch.Parsed = null;
        Action<JsonView, JsonView> edit = patch.Type == PatchType.Merge ? MergePatch.Edit : StrategicMergePatch.Edit;
        edit(target.Root, changes.Root);
        return target;
    }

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
