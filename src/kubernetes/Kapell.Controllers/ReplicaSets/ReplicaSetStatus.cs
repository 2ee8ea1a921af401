using System.Text.Json.Nodes;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.ReplicaSets;

/// <summary>Computes a ReplicaSet's status. Pure.</summary>
/// <remarks>Kubernetes: pkg/controller/replicaset/replica_set_utils.go calculateStatus</remarks>
internal static class ReplicaSetStatus
{
    /// <param name="failure">The reason and message for the ReplicaFailure condition, or null.</param>
    public static JsonObject Of(KubeObject rs, IReadOnlyList<KubeObject> pods, (string Reason, string Message)? failure, DateTimeOffset now)
    {
        IReadOnlyDictionary<string, string> templateLabels = rs.Spec.Get("template", "metadata").TextMap("labels");
        LabelMatch template = LabelMatch.OfMap(templateLabels);
        long minReady = rs.Spec.Long("minReadySeconds");
        JsonObject status = rs.Status.Object();
        status["replicas"] = pods.Count;
        status.SetOrRemove("fullyLabeledReplicas", pods.Count(p => template.Matches(p.Labels)));
        int ready = pods.Count(static p => p.IsReady());
        status.SetOrRemove("readyReplicas", ready);
        status.SetOrRemove("availableReplicas", minReady == 0 ? ready : pods.Count(p => p.IsAvailable(minReady, now)));
        status.SetOrRemove("observedGeneration", rs.Generation);
        if (failure is { } f && Conditions.Find(status, "ReplicaFailure") is null)
        {
            Conditions.Set(status, "ReplicaFailure", "True", f.Reason, f.Message, now, withUpdateTime: false);
        }
        else if (failure is null)
        {
            Conditions.Remove(status, "ReplicaFailure");
        }

        return status;
    }
}
