using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Core.Pods;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler;

/// <summary>Writes the PodScheduled condition and the nominated node of pending pods, and deletes preemption victims.</summary>
internal sealed class PodStatusWriter(KubeClient client, TimeProvider time)
{
    private const int AttemptsMax = 4;
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(10);

    /// <summary>Sets the condition PodScheduled to False, unless the status is already up to date.</summary>
    /// <param name="pod">The unschedulable pod.</param>
    /// <param name="why">The FailedScheduling message.</param>
    /// <param name="node">The nominated node; empty for none.</param>
    public async Task RefuseAsync(KubeObject pod, string why, string node, CancellationToken stopping)
    {
        if (pod.Status.Text("nominatedNodeName") == node
            && pod.Status.Items("conditions")
                .Any(c => c.Text("type") == "PodScheduled" && c.Text("status") == "False" && c.Text("message") == why))
        {
            return;
        }

        JsonObject condition = new()
        {
            ["type"] = "PodScheduled", ["status"] = "False", ["reason"] = "Unschedulable", ["message"] = why, ["lastProbeTime"] = null,
            ["lastTransitionTime"] = KubeTime.Format(time.GetUtcNow()),
        };
        try
        {
            await PatchAsync(pod, new JsonObject { ["nominatedNodeName"] = node.Length > 0 ? node : null,
                ["conditions"] = new JsonArray(condition) }, stopping);
        }
        catch (StatusException e) when (e.Code == 422 && e.Message.Contains("already bound", StringComparison.Ordinal))
        {
            // The victims left so quickly that the next attempt has bound the pod.
        }
    }

    /// <summary>Clears the nominated node of a pod that was displaced by one of higher priority.</summary>
    public async Task WithdrawPromiseAsync(KubeObject pod, CancellationToken stopping)
    {
        try
        {
            await PatchAsync(pod, new JsonObject { ["nominatedNodeName"] = null }, stopping);
        }
        catch (StatusException e) when (e.IsGoneOrReplaced)
        {
            // The pod was deleted or recreated, which must not hold up the preemption.
        }
    }

    public async Task EndAsync(KubeObject victim, PodInfo by, string node, EventRecorder events, CancellationToken stopping)
    {
        if (victim.IsDeleting)
        {
            return;
        }

        try
        {
            JsonObject condition = DisruptionTarget.Condition("PreemptionByScheduler",
                $"{by.SchedulerName}: preempting to accommodate a higher priority pod", time.GetUtcNow());
            await PatchAsync(victim, new JsonObject { ["conditions"] = new JsonArray(condition) }, stopping);
            await client.DeleteAsync(Resources.Pods, victim.Key, new DeleteOptions { PreconditionUid = victim.Uid }, stopping);
            events.Normal(victim, "Preempted", $"Preempted by pod {by.Uid} on node {node}");
        }
        catch (StatusException e) when (e.IsGoneOrReplaced || e.IsConflict)
        {
            // The victim was already deleted or recreated.
        }
    }

    // Retries transient failures: without the condition, neither users nor the autoscaler see for minutes why a pod is pending.
    // Kubernetes: staging/src/k8s.io/client-go/util/retry DefaultBackoff
    private async Task PatchAsync(KubeObject pod, JsonObject status, CancellationToken stopping)
    {
        JsonObject patch = new() { ["metadata"] = new JsonObject { ["uid"] = pod.Uid }, ["status"] = status };
        TimeSpan pause = RetryPause;
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                await client.PatchAsync(Resources.Pods, pod.Key, PatchKind.Strategic, patch, RequestOptions.For("status"), stopping);
                return;
            }
            catch (Exception e) when (attempt < AttemptsMax
                && (e is HttpRequestException or IOException or TimeoutException or StatusException { Code: 409 or >= 500 }))
            {
                await time.DelayAsync(pause, stopping);
                pause *= 5;
            }
        }
    }
}
