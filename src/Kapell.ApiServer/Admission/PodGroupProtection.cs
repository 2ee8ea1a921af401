using Kapell.ApiServer.Http;

namespace Kapell.ApiServer.Admission;

/// <summary>Adds the finalizer that keeps a new PodGroup until none of its pods is left to run.</summary>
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
