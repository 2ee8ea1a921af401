using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Kinds;
using Kapell.Machinery;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Structural;

namespace Kapell.ApiServer.Registry.CustomResources;

/// <summary>One version of a custom resource, with the pruning, defaulting and validation of its objects. Immutable.</summary>
public sealed class CustomType
{
    private readonly TypeSchema _metadata;
    private readonly CustomRules _rules;

    /// <summary>Creates the type and compiles the validation rules of its schema.</summary>
    /// <param name="metadata">The schema of every object's metadata.</param>
    public CustomType(string schemaName, GroupVersionKind kind, StructuralSchema schema, TypeSchema metadata)
    {
        Schema = schema;
        _rules = new CustomRules(schema);
        _metadata = metadata;
        Typed = TypedSchemas.Of(schemaName, kind, schema, metadata);
        Kind = kind;
    }

    /// <summary>The group, version and kind of the objects.</summary>
    public GroupVersionKind Kind { get; }

    /// <summary>The openAPIV3Schema of this version.</summary>
    public StructuralSchema Schema { get; }

    /// <summary>The apiVersion of the CRD's current storage version.</summary>
    public required string StoredApiVersion { get; init; }

    /// <summary>The conversion webhook; null if the versions differ only in apiVersion.</summary>
    public WebhookConversion? Conversion { get; init; }

    /// <summary>The schema in the form that server-side apply and managedFields use.</summary>
    public TypeSchema Typed { get; }

    /// <summary>The CRD's <c>spec.preserveUnknownFields</c>, which only one that was created as v1beta1 can have.</summary>
    internal bool PreservesUnknownFields { get; init; }

    /// <summary>Decodes the metadata and prunes the fields that the schema does not declare.</summary>
    /// <param name="strict">One message per dropped field, worded as by upstream's strict decoder.</param>
    /// <exception cref="StatusException">400 when the metadata cannot be read.</exception>
    public JsonObject Read(JsonObject raw, out List<string> strict)
    {
        strict = [];
        if (raw["metadata"] is JsonObject given)
        {
            ObjectDecoder.Decode(given, _metadata, out JsonObject metadata, out List<string> faults);
            strict.AddRange(faults.Select(f => f.Replace(" \"", " \"metadata.", StringComparison.Ordinal)));
            raw["metadata"] = metadata;
        }

        strict.AddRange(Prune(raw, isOfClient: true).Select(p => "unknown field " + GoQuote.Of(p)));
        EmbeddedResources.DecodeMetadata(raw, Schema);
        return raw;
    }

    /// <summary>Decodes and defaults the result of a server-side apply in place. As upstream, its nulls stay for the validation.</summary>
    internal void ReadApplied(JsonObject merged)
    {
        WholeNumbers.Normalize(merged); // Upstream reads an applied 1.0 as an integer.
        Defaulting.Apply(Read(merged, out _), Schema, dropsNulls: false);
    }

    internal List<string> Prune(JsonObject obj, bool isOfClient = false)
    {
        WholeNumbers.Normalize(obj, remembers: isOfClient);
        return PreservesUnknownFields ? [] : Pruning.Prune(obj, Schema);
    }

    /// <summary>Fills absent fields with the schema's defaults.</summary>
    public void Default(JsonObject obj) => Defaulting.Apply(obj, Schema);

    /// <summary>Validates an object against the schema and then against its CEL rules.</summary>
    /// <param name="old">The stored object, or null on create. Unchanged values are not validated again (ratcheting).</param>
    public List<FieldError> Validate(JsonObject obj, JsonObject? old) =>
        WithRules(ValueValidation.Validate(obj, Schema, FieldPath.Root, old), obj, old);

    internal List<FieldError> ValidateStatus(JsonObject obj, JsonObject old) =>
        WithRules(ValueValidation.ValidateStatus(obj, Schema, old), obj, old);

    private List<FieldError> WithRules(List<FieldError> errors, JsonObject obj, JsonObject? old)
    {
        List<FieldError> embedded = EmbeddedResources.Validate(obj, Schema, FieldPath.Root);
        if (embedded.Count > 0)
        {
            List<FieldError> stored = old is null ? [] : EmbeddedResources.Validate(old, Schema, FieldPath.Root);
            errors.AddRange(embedded.ExceptBy(stored.Select(static e => e.ToString()), static e => e.ToString()));
        }

        // CEL rules assume correct types, so they run only after the schema validation has passed.
        return errors.Count > 0 ? errors : _rules.Check(obj, old, Schema);
    }
}
