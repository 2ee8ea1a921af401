using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Core.Volumes;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>The admission plugin DefaultStorageClass: assigns the default StorageClass to a new PVC without a class.</summary>
internal sealed class DefaultStorageClass(Func<IEnumerable<KubeObject>> classes) : IAdmission
{
    public bool Handles(AdmissionRequest request) =>
        request.Operation == AdmissionOperation.Create && request.Subresource.Length == 0
            && AdmissionErrors.Is(request, "", "persistentvolumeclaims");

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        JsonObject spec = request.Object!.ObjectOrNew("spec");
        if (spec["storageClassName"] is null && request.Object.Object("metadata").Object("annotations")?[VolumeAnnotations.OldClass] is null
            && VolumeAnnotations.DefaultClassOf(classes()) is { } chosen)
        {
            spec["storageClassName"] = chosen;
        }

        return ValueTask.CompletedTask;
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;
}

/// <summary>
/// The admission plugin StorageObjectInUseProtection: adds the protection finalizer to new PVCs, PVs and VolumeAttributesClasses.
/// </summary>
internal sealed class StorageInUseProtection : IAdmission
{
    public bool Handles(AdmissionRequest request) =>
        request.Operation == AdmissionOperation.Create && request.Subresource.Length == 0 && FinalizerOf(request) is not null;

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        ProtectionFinalizers.Add(request, FinalizerOf(request)!); // not null: checked in Handles
        return ValueTask.CompletedTask;
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    private static string? FinalizerOf(AdmissionRequest request) =>
        AdmissionErrors.Is(request, "", "persistentvolumeclaims") ? "kubernetes.io/pvc-protection"
        : AdmissionErrors.Is(request, "", "persistentvolumes") ? "kubernetes.io/pv-protection"
        : AdmissionErrors.Is(request, "storage.k8s.io", "volumeattributesclasses") ? "kubernetes.io/vac-protection" : null;
}
