using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using Kapell.Machinery.Apply;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Verbs;

/// <summary>Updates <c>metadata.managedFields</c> on every write other than server-side apply, like upstream's field manager.</summary>
internal sealed class FieldOwnership(SchemaSet schemas)
{
    private static readonly ConditionalWeakTable<IReadOnlyList<string>, FieldFilter> OfStatus = [];
    private static readonly FieldFilter OfApproval = FieldFilter.Except("spec", "status.certificate");
    private static readonly FieldFilter OfSigning = FieldFilter.Except("spec", "status.conditions");
    private static readonly FieldFilter OfSigningRequest = FieldFilter.Except("spec", "status");

    /// <summary>Records the request's field manager as the owner of the fields that differ between the old and the new object.</summary>
    public void OnWrite(VerbRequest request, IndexedObject? old, IndexedObject next)
    {
        if (request.FieldsAreTracked || (request.Definition.Custom?.Typed ?? schemas.Find(request.Definition.SchemaName)) is not { } schema)
        {
            return;
        }

        if (old is not null && request.Subresource is { View: { } view } sub && schemas.Find(sub.Kind) is { } scaleSchema)
        {
            ScaleOwners owners = ScaleOwnersOf(request, next.EditTree(), schema);
            JsonObject before = view(old.Tree);
            JsonObject after = view(next.Tree);
            owners.CopyTo(before);
            ManagedFields.OnUpdate(before, after, request.FieldManager, sub.Kind.ApiVersion, sub.Name, request.Now, scaleSchema);
            owners.TakeFrom(after);
            return;
        }

        string apiVersion = request.Definition.GroupVersionKind.ApiVersion;
        ManagerId self = ManagerId.Of(request.FieldManager, applied: false, apiVersion, request.SubresourceName);
        ManagedFields.OnUpdate(old, next, self, request.Now, FilterOf(request, schema), old is null ? null : request.Versions);
    }

    public static ScaleOwners ScaleOwnersOf(VerbRequest request, JsonObject parent, TypeSchema schema) =>
        new(parent, schema, request.Definition.GroupVersionKind.ApiVersion, request.Subresource!.ReplicasPath);

    public static FieldFilter FilterOf(VerbRequest request, TypeSchema schema)
    {
        bool isSigningRequest = request.Definition is { Kind: "CertificateSigningRequest", Custom: null };
        return request.SubresourceName switch
        {
            "" when isSigningRequest => OfSigningRequest,
            "" when request.Definition.Custom is null => ManagedFields.UsualFilter("", schema),
            "" when request.Definition.Subresources.Any(static s => s.Name == "status") => FieldFilter.ExceptStatus,
            "status" when isSigningRequest => OfSigning,
            "status" => OfStatus.GetValue(request.Subresource!.KeptMetadata, ExceptSpecAnd),
            "approval" => OfApproval,
            _ => FieldFilter.All,
        };
    }

    private static FieldFilter ExceptSpecAnd(IReadOnlyList<string> metadata) =>
        FieldFilter.Except(["spec", .. metadata.Select(static name => "metadata." + name)]);
}
