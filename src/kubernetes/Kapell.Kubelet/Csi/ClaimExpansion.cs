using System.Text.Json.Nodes;
using Grpc.Core;
using Kapell.Machinery;

namespace Kapell.Kubelet.Csi;

/// <summary>The node's part in a claim's expansion, as changes of the claim's status.</summary>
/// <remarks>Kubernetes: pkg/volume/util/operationexecutor/node_expander.go</remarks>
internal static class ClaimExpansion
{
    private const string Statuses = "allocatedResourceStatuses", Pending = "FileSystemResizePending", Error = "NodeResizeError";

    /// <summary>True if the driver's resizer has left the rest to the node. Older resizers only set a condition.</summary>
    public static bool IsDue(KubeObject claim) => claim.Status.Get(Statuses).Text("storage") is { Length: > 0 } state
        ? state is "NodeResizePending" or "NodeResizeInProgress"
        : claim.Status.Items("conditions").Any(static c => c.Text("type") == Pending);

    /// <returns>Null if the claim needs no change.</returns>
    public static JsonObject? Begun(KubeObject claim) =>
        claim.Status.Get(Statuses).Text("storage") == "NodeResizePending" ? WithState(claim, "NodeResizeInProgress") : null;

    public static JsonObject Finished(KubeObject claim, Quantity size)
    {
        JsonObject json = claim.ToNode(), status = json.ObjectOrNew("status"), states = status.ObjectOrNew(Statuses);
        status.ObjectOrNew("capacity")["storage"] = size.ToString();
        status["conditions"] = ConditionsWithout(status, Pending, Error, "Resizing", "ControllerResizeError");
        states.Remove("storage");
        if (states.Count == 0)
        {
            status.Remove(Statuses);
        }

        return json;
    }

    public static JsonObject Failed(KubeObject claim, RpcException refusal, DateTimeOffset now)
    {
        bool isInfeasible = refusal.StatusCode is StatusCode.InvalidArgument or StatusCode.OutOfRange or StatusCode.NotFound;
        JsonObject json = isInfeasible && claim.Status.Has(Statuses) ? WithState(claim, "NodeResizeInfeasible") : claim.ToNode();
        JsonObject status = json.ObjectOrNew("status");
        string since = claim.Status.Items("conditions").FirstOrDefault(static c => c.Text("type") == Error).Text("lastTransitionTime");
        JsonArray conditions = ConditionsWithout(status, Error);
        conditions.Add((JsonNode)new JsonObject
        {
            ["type"] = Error,
            ["status"] = "True",
            ["lastTransitionTime"] = since.Length > 0 ? since : KubeTime.Format(now),
            ["message"] = "failed to expand pvc with " + CsiDriver.Describe(refusal),
        });
        status["conditions"] = conditions;
        return json;
    }

    private static JsonObject WithState(KubeObject claim, string state)
    {
        JsonObject json = claim.ToNode();
        json.ObjectOrNew("status").ObjectOrNew(Statuses)["storage"] = state;
        return json;
    }

    private static JsonArray ConditionsWithout(JsonObject status, params string[] types) =>
        new([.. status.Items("conditions").Where(c => !types.Contains(c.Text("type"))).Select(static c => c.DeepClone())]);
}
