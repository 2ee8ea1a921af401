using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Refuses pods with new privileged containers, for <c>--allow-privileged=false</c>. Existing ones are kept.</summary>
internal sealed class DenyPrivileged : IAdmission
{
    private static readonly string[] Lists = ["containers", "initContainers", "ephemeralContainers"];

    public bool Handles(AdmissionRequest request) =>
        request.Operation is AdmissionOperation.Create or AdmissionOperation.Update && AdmissionErrors.Is(request, "", "pods")
            && request.Subresource is "" or "ephemeralcontainers";

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) =>
        Privileged(request.Object).Except(Privileged(request.OldObject)).FirstOrDefault() is { } name
            ? throw AdmissionErrors.Forbidden(request, $"container \"{name}\" is privileged, which is disallowed by cluster policy "
                + "(--allow-privileged=false); remove securityContext.privileged")
            : ValueTask.CompletedTask;

    private static IEnumerable<string> Privileged(JsonObject? pod) => Lists.SelectMany(list => pod.Object("spec").Array(list) ?? [])
        .Where(static c => c?["securityContext"]?["privileged"]?.GetValueKind() == JsonValueKind.True).Select(static c => c.Text("name"));
}
