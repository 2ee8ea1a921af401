using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Refuses a resize that the pod's node can never apply: the node is not Linux, or the requests exceed its allocatable resources.
/// </summary>
/// <remarks>Kubernetes: plugin/pkg/admission/podresize</remarks>
internal sealed class PodResizeValidator(IObjectLookup objects) : IAdmission
{
    public bool Handles(AdmissionRequest request) => PodResizes.IsOnNode(request);

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public async ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        if (JsonNode.DeepEquals(request.Object?["spec"], request.OldObject?["spec"]))
        {
            return;
        }

        KubeObject node = await PodResizes.NodeAsync(objects, request, cancellation);
        if (node.Labels.TryGetValue("kubernetes.io/os", out string? system) && system != "linux")
        {
            throw Refusal(request, "UnsupportedPlatform",
                $"pod resize is only supported on linux nodes, node {GoQuote.Of(node.Name)} is {GoQuote.Of(system)}");
        }

        IReadOnlyDictionary<string, Quantity> wanted = PodAmounts.Requests(KubeObject.From(request.Object!).Spec),
            before = PodAmounts.Requests(KubeObject.From(request.OldObject!).Spec);
        Dictionary<string, Quantity> allocatable = PodAmounts.Read(node.Status.Get("allocatable"));
        string[] names = ["cpu", "memory"];
        string Shown(IReadOnlyDictionary<string, Quantity> list, string name) =>
            $"{(name == "cpu" ? list.GetValueOrDefault(name).MilliValue : list.GetValueOrDefault(name).Value)}";
        string[] exceeded = [.. names.Where(n => wanted.GetValueOrDefault(n) > allocatable.GetValueOrDefault(n))
            .Select(n => $"{n}, requested: {Shown(wanted, n)}, allocatable: {Shown(allocatable, n)}")];

        // A resize that leaves the requests alone is allowed even if the node has shrunk below them.
        if (exceeded.Length > 0 && names.Any(n => wanted.GetValueOrDefault(n) != before.GetValueOrDefault(n)))
        {
            throw Refusal(request, "NodeCapacity", $"node didn't have enough allocatable resources: {string.Join("; ", exceeded)}");
        }
    }

    /// <param name="cause">The cause's type, by which autoscalers recognize an infeasible resize.</param>
    private static StatusException Refusal(AdmissionRequest request, string cause, string why) =>
        new(AdmissionErrors.Forbidden(request, why).Status with { Causes = [new StatusCause(cause, "", "")] });
}
