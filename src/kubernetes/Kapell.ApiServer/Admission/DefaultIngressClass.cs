using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>The admission plugin DefaultIngressClass: assigns the default IngressClass to a new Ingress without a class.</summary>
internal sealed class DefaultIngressClass(Func<IEnumerable<KubeObject>> classes) : IAdmission
{
    private const string IsDefault = "ingressclass.kubernetes.io/is-default-class";
    private const string OldClass = "kubernetes.io/ingress.class";

    public bool Handles(AdmissionRequest request) =>
        request.Operation == AdmissionOperation.Create && request.Subresource.Length == 0
            && AdmissionErrors.Is(request, "networking.k8s.io", "ingresses");

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        JsonObject spec = request.Object!.ObjectOrNew("spec");
        if (spec["ingressClassName"] is null && request.Object.Object("metadata").Object("annotations")?[OldClass] is null
            && classes().Where(static c => c.Annotations.GetValueOrDefault(IsDefault) == "true")
                .OrderByDescending(static c => c.Metadata.Text("creationTimestamp"), StringComparer.Ordinal)
                .ThenBy(static c => c.Name, StringComparer.Ordinal).FirstOrDefault() is { } chosen)
        {
            spec["ingressClassName"] = chosen.Name;
        }

        return ValueTask.CompletedTask;
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;
}
