using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Adds the not-ready taint to a new node, so that no pods are scheduled to it before it is ready.</summary>
/// <remarks>Kubernetes: plugin/pkg/admission/nodetaint</remarks>
internal sealed class TaintNodesByCondition : IAdmission
{
    private const string NotReady = "node.kubernetes.io/not-ready";

    public bool Handles(AdmissionRequest request) =>
        AdmissionErrors.Is(request, "", "nodes") && request.Operation == AdmissionOperation.Create && request.Subresource.Length == 0;

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        JsonObject spec = request.Object!.ObjectOrNew("spec");
        if (spec.Array("taints") is not { } taints)
        {
            spec["taints"] = taints = [];
        }

        if (!taints.Any(t => t.Text("key") == NotReady && t.Text("effect") == "NoSchedule"))
        {
            taints.Add((JsonNode)new JsonObject { ["key"] = NotReady, ["effect"] = "NoSchedule" });
        }

        return ValueTask.CompletedTask;
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;
}
