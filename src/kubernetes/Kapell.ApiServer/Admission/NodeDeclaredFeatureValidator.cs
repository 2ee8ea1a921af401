using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Core.Nodes;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Refuses a resize that needs a feature which the pod's node does not list in status.declaredFeatures.</summary>
/// <remarks>Kubernetes: plugin/pkg/admission/nodedeclaredfeatures</remarks>
internal sealed class NodeDeclaredFeatureValidator(IObjectLookup objects) : IAdmission
{
    public bool Handles(AdmissionRequest request) => PodResizes.IsOnNode(request);

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public async ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        string[] needed = [.. Needed(request.Object.Object("spec"), request.OldObject.Object("spec"))];
        if (needed.Length == 0)
        {
            return;
        }

        KubeObject node = await PodResizes.NodeAsync(objects, request, cancellation);
        string[] missing = [.. needed.Except(node.Status.Items("declaredFeatures").Select(static f => f.GetString() ?? ""))];
        if (missing.Length > 0)
        {
            throw AdmissionErrors.Forbidden(request,
                $"pod update requires features {string.Join(", ", missing)} which are not available on node {GoQuote.Of(node.Name)}");
        }
    }

    private static IEnumerable<string> Needed(JsonObject? spec, JsonObject? old)
    {
        if (IsResized(spec, old))
        {
            yield return DeclaredFeatures.PodLevelResize;
        }

        if (spec.Items("initContainers").Zip(old.Items("initContainers"))
            .Any(static c => c.Second.Text("restartPolicy") != "Always" && IsResized(c.First, c.Second)))
        {
            yield return DeclaredFeatures.InitContainerResize;
        }
    }

    private static bool IsResized(JsonObject? now, JsonObject? old) =>
        !JsonNode.DeepEquals(now.Object("resources") ?? [], old.Object("resources") ?? []);
}
