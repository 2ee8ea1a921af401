using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Adds time-limited tolerations for the not-ready and unreachable taints to pods that do not tolerate them yet.</summary>
/// <remarks>Kubernetes: plugin/pkg/admission/defaulttolerationseconds</remarks>
internal sealed class DefaultTolerationSeconds((long NotReady, long Unreachable) seconds) : IAdmission
{
    public bool Handles(AdmissionRequest request) =>
        AdmissionErrors.IsPod(request)
            && (request.Operation == AdmissionOperation.Create || request.Operation == AdmissionOperation.Update);

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        JsonObject spec = request.Object!.ObjectOrNew("spec");
        foreach ((string key, long tolerated) in ((string, long)[])
            [("node.kubernetes.io/not-ready", seconds.NotReady), ("node.kubernetes.io/unreachable", seconds.Unreachable)])
        {
            JsonArray tolerations = spec.Array("tolerations") ?? [];
            if (tolerations.Any(t => Covers(t, key)))
            {
                continue;
            }

            if (spec.Array("tolerations") is null)
            {
                spec["tolerations"] = tolerations;
            }

            tolerations.Add((JsonNode)new JsonObject
            {
                ["key"] = key, ["operator"] = "Exists", ["effect"] = "NoExecute", ["tolerationSeconds"] = tolerated,
            });
        }

        return ValueTask.CompletedTask;
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    private static bool Covers(JsonNode? toleration, string key) =>
        (toleration.Text("key") == key || toleration.Text("key").Length == 0)
        && (toleration.Text("effect") == "NoExecute" || toleration.Text("effect").Length == 0);
}
