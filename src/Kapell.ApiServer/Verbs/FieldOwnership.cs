using System.Text.Json.Nodes;
using Kapell.Machinery.Apply;
using Kapell.Machinery.Schemas;

namespace Kapell.ApiServer.Verbs;

/// <summary>Updates <c>metadata.managedFields</c> on every write other than server-side apply, like upstream's field manager.</summary>
internal sealed class FieldOwnership(SchemaSet schemas)
{
    /// <summary>Records the request's field manager as the owner of the fields that differ between the old and the new object.</summary>
    public void OnWrite(VerbRequest request, JsonObject? old, JsonObject next)
    {
        if (!request.FieldsAreTracked && (request.Definition.Custom?.Typed ?? schemas.Find(request.Definition.SchemaName)) is { } schema)
        {
            ManagedFields.OnUpdate(
                old, next, request.FieldManager, request.Definition.GroupVersionKind.ApiVersion, request.SubresourceName, request.Now,
                schema, Ignored(request, schema));
        }
    }

    /// <summary>The fields that the request cannot change, and so neither gets nor takes from their owners.</summary>
    public static FieldSet Ignored(VerbRequest request, TypeSchema schema) => ManagedFields.Ignored(request.SubresourceName,
        request.Definition.Custom is null ? schema.Field("status") is not null
            : request.Definition.Subresources.Any(static s => s.Name == "status"),
        request.Subresource?.KeptMetadata ?? []);
}
