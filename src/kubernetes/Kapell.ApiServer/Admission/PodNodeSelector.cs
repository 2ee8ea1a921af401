using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Merges the node selector from a namespace's annotation into its new pods, and refuses conflicts.</summary>
/// <remarks>Kubernetes: plugin/pkg/admission/podnodeselector</remarks>
internal sealed class PodNodeSelector(IObjectLookup objects) : IAdmission
{
    private const string Annotation = "scheduler.alpha.kubernetes.io/node-selector";

    public bool Handles(AdmissionRequest request) => AdmissionErrors.IsPod(request) && request.Operation == AdmissionOperation.Create;

    public async ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        KubeObject? space = await objects.FindAsync("", "namespaces", new ObjectKey("", request.Namespace), cancellation);
        string wanted = space?.Annotations.GetValueOrDefault(Annotation) ?? "";
        JsonObject spec = request.Object!.ObjectOrNew("spec");
        foreach (string pair in wanted.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries))
        {
            string[] parts = pair.Split('=', 2, StringSplitOptions.TrimEntries);
            JsonObject selector = spec.ObjectOrNew("nodeSelector");
            string value = parts.Length > 1 ? parts[1].TrimStart('=') : "";
            if (selector[parts[0]].AsText() is { } own && own != value)
            {
                throw AdmissionErrors.Forbidden(request, "pod node label selector conflicts with its namespace node label selector");
            }

            selector[parts[0]] = value;
        }
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;
}
