using Kapell.ApiServer.Http;
using Kapell.Kinds;
using Kapell.Kinds.Views;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Copies a node's zone and region labels to each pod that is bound to it, so that the downward API can show them.</summary>
/// <remarks>Kubernetes: plugin/pkg/admission/podtopologylabels</remarks>
/// <param name="nodes">Finds a node in memory. A pod on an unknown node gets no labels.</param>
internal sealed class PodTopologyLabels(Func<string, KubeObject?> nodes) : IAdmission
{
    private static readonly string[] Copied = ["topology.kubernetes.io/region", "topology.kubernetes.io/zone"];

    public bool Handles(AdmissionRequest request) => request.Operation == AdmissionOperation.Create
        && request.Definition is { Group: "", Plural: "pods" or "bindings" } && request.Subresource is "" or "binding";

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        // The labels of a Binding are copied to its pod.
        string name = AdmissionErrors.IsPod(request) ? request.New!.As<PodView>().Spec.NodeName
            : request.Object.Object("target").Text("name");
        if (name.Length > 0 && nodes(name) is { } node)
        {
            foreach (string label in Copied)
            {
                if (node.Labels.TryGetValue(label, out string? value))
                {
                    request.New!.Metadata.Labels.Set(label, value);
                }
            }
        }

        return ValueTask.CompletedTask;
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;
}
