using Kapell.ApiServer.Http;

namespace Kapell.ApiServer.Admission;

/// <summary>Adds the finalizer that blocks the deletion of a PodGroup until all its pods are terminal or deleted.</summary>
internal sealed class PodGroupProtection : IAdmission
{
    public bool Handles(AdmissionRequest request) =>
        request.Operation == AdmissionOperation.Create && AdmissionErrors.Is(request, "scheduling.k8s.io", "podgroups");

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        ProtectionFinalizers.Add(request, "scheduling.k8s.io/podgroup-protection");
        return ValueTask.CompletedTask;
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;
}
