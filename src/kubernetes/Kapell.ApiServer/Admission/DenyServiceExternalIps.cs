using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Refuses new entries in a service's spec.externalIPs, because they can redirect traffic for any address. Existing entries are kept.
/// </summary>
/// <remarks>Kubernetes: plugin/pkg/admission/network/denyserviceexternalips</remarks>
internal sealed class DenyServiceExternalIps : IAdmission
{
    public bool Handles(AdmissionRequest request) =>
        request.Operation is AdmissionOperation.Create or AdmissionOperation.Update && AdmissionErrors.Is(request, "", "services")
            && request.Subresource.Length == 0;

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) =>
        Addresses(request.Object).Except(Addresses(request.OldObject)).Any()
            ? throw AdmissionErrors.Forbidden(request, "Use of external IPs is denied by admission control")
            : ValueTask.CompletedTask;

    private static IEnumerable<string?> Addresses(JsonObject? service) =>
        (service.Object("spec").Array("externalIPs") ?? []).Select(static a => a.AsText());
}
