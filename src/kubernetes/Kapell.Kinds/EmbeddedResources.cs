using System.Text.Json.Nodes;
using Kapell.ApiServer.OpenApi;
using Kapell.Machinery;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Structural;

namespace Kapell.Kinds;

/// <summary>Handles apiVersion, kind and metadata of the objects inside a custom resource (x-kubernetes-embedded-resource).</summary>
/// <remarks>Kubernetes: k8s.io/apiextensions-apiserver/pkg/apiserver/schema/objectmeta</remarks>
internal static class EmbeddedResources
{
    public const string MetadataType = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";

    /// <summary>Decodes each embedded metadata in place. Malformed metadata stays for <see cref="Validate"/> to report.</summary>
    public static void DecodeMetadata(JsonNode value, StructuralSchema schema) => Visit(value, schema, FieldPath.Root, static (obj, _) =>
    {
        if (obj.ContainsKey("metadata") && Decode(obj["metadata"]).Metadata is { } metadata)
        {
            obj["metadata"] = metadata;
        }
    });

    public static List<FieldError> Validate(JsonNode value, StructuralSchema schema, FieldPath path)
    {
        List<FieldError> errors = [];
        Visit(value, schema, path, (obj, at) =>
        {
            ValidateText(errors, obj, "apiVersion", at, FaultOfVersion);
            ValidateText(errors, obj, "kind", at, FaultOfKind);
            errors.AddRange(ValidateMetadata(obj["metadata"], at.Child("metadata")));
        });
        return errors;
    }

    private static void Visit(JsonNode? value, StructuralSchema? schema, FieldPath path, Action<JsonObject, FieldPath> visit)
    {
        if (schema is not { HasEmbedded: true })
        {
            return;
        }

        if (value is JsonArray list)
        {
            for (int i = 0; i < list.Count; i++)
            {
                Visit(list[i], schema.Items, path.Index(i), visit);
            }
        }
        else if (value is JsonObject obj)
        {
            if (schema.IsEmbedded)
            {
                visit(obj, path);
            }

            foreach ((string name, JsonNode? child) in obj)
            {
                Visit(child, schema.Property(name), schema.Properties.ContainsKey(name) ? path.Child(name) : path.Key(name), visit);
            }
        }
    }

    private static void ValidateText(List<FieldError> errors, JsonObject obj, string name, FieldPath path, Func<string, string?> faultOf)
    {
        if (!obj.ContainsKey(name))
        {
            errors.Add(FieldError.Required(path.Child(name), ""));
            return;
        }

        string? fault = obj[name].AsText() switch
        {
            null => "must be a string",
            "" => "must not be empty",
            string text => faultOf(text),
        };
        if (fault is not null)
        {
            errors.Add(FieldError.Invalid(path.Child(name), obj[name], fault));
        }
    }

    private static string? FaultOfVersion(string text) => text.AsSpan().Count('/') > 1 ? "unexpected GroupVersion string: " + text : null;

    private static string? FaultOfKind(string text) => Names.IsDns1035Label(text.ToLowerInvariant()) is { Count: > 0 } faults
        ? "may have mixed case, but should otherwise match: " + string.Join(',', faults)
        : null;

    private static List<FieldError> ValidateMetadata(JsonNode? value, FieldPath path)
    {
        (JsonObject? metadata, string? fault) = Decode(value);
        if (metadata is null)
        {
            return [FieldError.Invalid(path, value, fault!)];
        }

        metadata.DefaultText("name", "unnamed"); // an embedded object needs no name
        return ObjectMetaValidation.Validate(metadata, metadata.Has("namespace"), NameChecks.PathSegment, path);
    }

    private static (JsonObject? Metadata, string? Fault) Decode(JsonNode? value)
    {
        try
        {
            byte[] json = JsonBytes.Of(value ?? new JsonObject());
            ObjectDecoder.Decode(json, BuiltinSchemas.Set.Get(MetadataType), out JsonObject read, out _);
            return (read, null);
        }
        catch (StatusException e)
        {
            return (null, e.Message);
        }
    }
}
