using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Core.Volumes;
using Kapell.Kinds;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Allows expanding a PVC only if it is bound and its StorageClass has allowVolumeExpansion.</summary>
/// <remarks>Kubernetes: plugin/pkg/admission/storage/persistentvolume/resize</remarks>
internal sealed class VolumeClaimResize(Func<IEnumerable<KubeObject>> classes) : IAdmission
{
    public bool Handles(AdmissionRequest request) =>
        request.Definition is { Group: "", Plural: "persistentvolumeclaims" } && request.Subresource.Length == 0
            && request.Operation == AdmissionOperation.Update;

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        JsonObject? old = request.OldObject;
        if (SizeOf(request.Object) <= SizeOf(old))
        {
            return ValueTask.CompletedTask; // Shrinking is refused by validation.
        }

        string storageClass = old.Object("metadata", "annotations")?[VolumeAnnotations.OldClass].AsText()
            ?? old.Object("spec").Text("storageClassName");
        string? why = old.Object("status").Text("phase") != "Bound" ? "Only bound persistent volume claims can be expanded"
            : classes().FirstOrDefault(c => c.Name == storageClass)?.Root.Bool(
                "allowVolumeExpansion") == true ? null
            : "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support resize";
        return why is null
            ? ValueTask.CompletedTask
            : throw new StatusException(Status.Forbidden(request.Definition.GroupResource, old.Object("metadata").Text("name"), why));
    }

    private static Quantity SizeOf(JsonObject? claim) =>
        Quantities.TryGet(claim.Object("spec", "resources", "requests"), "storage", out Quantity size) ? size : Quantity.Zero;
}
