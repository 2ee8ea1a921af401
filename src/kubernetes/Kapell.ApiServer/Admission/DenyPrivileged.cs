using Kapell.ApiServer.Http;
using Kapell.Kinds.Pods;
using Kapell.Kinds.Views;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Admission;

/// <summary>Refuses pods with new privileged containers, for <c>--allow-privileged=false</c>. Existing ones are kept.</summary>
internal sealed class DenyPrivileged : IAdmission
{
    public bool Handles(AdmissionRequest request) =>
        request.Operation is AdmissionOperation.Create or AdmissionOperation.Update && AdmissionErrors.Is(request, "", "pods")
            && request.Subresource is "" or "ephemeralcontainers";

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) =>
        Privileged(request.New).Except(Privileged(request.Old)).FirstOrDefault() is { } name
            ? throw AdmissionErrors.Forbidden(request, $"container \"{name}\" is privileged, which is disallowed by cluster policy "
                + "(--allow-privileged=false); remove securityContext.privileged")
            : ValueTask.CompletedTask;

    private static List<string> Privileged(IndexedObject? pod) => PodContainers.Of(pod?.As<PodView>().Spec ?? default)
        .FindAll(static c => c.SecurityContext.Privileged).ConvertAll(static c => c.Name.Text);
}
