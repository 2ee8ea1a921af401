using Kapell.ApiServer.Http;
using Kapell.Kinds.Views;
using Kapell.Machinery.Views;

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
        ListView<TaintView> taints = request.New!.As<NodeView>().Spec.Taints;
        if (!taints.Find(static t => t.Key == NotReady && t.Effect == "NoSchedule").Exists)
        {
            TaintView added = taints.Add();
            added.Key.Set(NotReady);
            added.Effect.Set("NoSchedule");
        }

        return ValueTask.CompletedTask;
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;
}
