using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Autoscaler.Groups;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Machinery;

namespace Kapell.Autoscaler.ScaleDown;

/// <summary>Removes one node: taints it, drains it, and has the provider delete the machine.</summary>
/// <remarks>Kubernetes: cluster-autoscaler/core/scaledown/actuation</remarks>
internal sealed class NodeRemover(KubeClient client, Informer pods, Informer budgets, ScaleDownPlanner planner, RemovalSettings settings,
    EventRecorder events, TimeProvider time)
{
    private const string ByNode = "node";
    private static readonly TimeSpan EvictionPause = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan LookPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan AfterGrace = TimeSpan.FromSeconds(30);

    /// <summary>Adds the index of pods by node. Call it before the informer starts.</summary>
    public static void Prepare(Informer pods) => pods.AddIndex(ByNode, static p => [p.Spec.Text("nodeName")]);

    /// <returns>Why the removal failed; null if the node was removed.</returns>
    public async Task<string?> RemoveAsync(UnneededNode unneeded, CancellationToken stopping)
    {
        KubeObject node = unneeded.Node;
        try
        {
            await TaintAsync(node.Key, NodeTaints.ToBeDeleted, "NoSchedule", stopping);
            events.Normal(node, "ScaleDown", "marked the node as toBeDeleted/unschedulable");
            await time.DelayAsync(settings.DelayAfterTaint, stopping);

            // Check again: pods may have been scheduled to the node since the plan was made.
            (string? blocked, IReadOnlyList<KubeObject> moving) = planner.Examine(PodsOn(node.Name), new RemainingBudgets(budgets.List()),
                time.GetUtcNow());
            blocked ??= new LocalData(planner.Volumes()).WhyKept(node);
            if (blocked is null && moving.Count > 0 && unneeded.Moving.Count == 0)
            {
                blocked = "new pods were scheduled to the node";
            }

            if ((blocked ?? await DrainAsync(node.Name, moving, stopping)) is { } why)
            {
                throw new ProviderException(why);
            }

            await unneeded.Group.Group.DeleteAsync(node, stopping);
            events.Normal(node, "ScaleDown", "node removed by cluster autoscaler");
            return null;
        }
        catch (Exception e) when (!stopping.IsCancellationRequested
            && e is ProviderException or StatusException or HttpRequestException or OperationCanceledException)
        {
            events.Warning(node, "ScaleDownFailed", "failed to delete the node: " + e.Message);
            await UntaintAsync(node.Key, NodeTaints.ToBeDeleted, stopping);
            return e.Message;
        }
    }

    public async Task TaintAsync(ObjectKey node, string key, string effect, CancellationToken stopping)
    {
        string now = time.GetUtcNow().ToUnixTimeSeconds().ToString(CultureInfo.InvariantCulture);
        JsonObject taint = new() { ["key"] = key, ["value"] = now, ["effect"] = effect };
        await ChangeTaintsAsync(node,
            list => list.Any(t => t.Text("key") == key) ? null : [.. list.Select(static t => t?.DeepClone()), taint.DeepClone()], stopping);
    }

    /// <summary>Removes a taint from a node, if the node still exists.</summary>
    public async Task UntaintAsync(ObjectKey node, string key, CancellationToken stopping)
    {
        try
        {
            await ChangeTaintsAsync(node,
                list => list.Any(t => t.Text("key") == key) ? [.. list.Where(t => t.Text("key") != key).Select(static t => t?.DeepClone())]
                    : null, stopping);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // A deleted node has no taint to remove.
        }
    }

    private IReadOnlyList<KubeObject> PodsOn(string node) => pods.Store.ByIndex(ByNode, node);

    /// <param name="change">Returns the new taints, or null if no change is needed.</param>
    private async Task ChangeTaintsAsync(ObjectKey key, Func<JsonArray, JsonArray?> change, CancellationToken stopping)
    {
        while (true)
        {
            KubeObject node = await client.GetAsync(Resources.Nodes, key, stopping);
            JsonArray now = node.Spec.Has("taints") ? JsonNode.Parse(node.Spec.Get("taints").GetRawText())!.AsArray() : [];
            if (change(now) is not { } wanted)
            {
                return;
            }

            try
            {
                JsonObject patch = new() { ["metadata"] = new JsonObject { ["resourceVersion"] = node.ResourceVersion },
                    ["spec"] = new JsonObject { ["taints"] = wanted } };
                await client.PatchAsync(Resources.Nodes, key, PatchKind.Merge, patch, stopping);
                return;
            }
            catch (StatusException e) when (e.IsConflict)
            {
                // The node was modified concurrently: retry with its current taints.
            }
        }
    }

    /// <returns>Why the drain failed; null if all evicted pods have terminated.</returns>
    private async Task<string?> DrainAsync(string node, IReadOnlyList<KubeObject> moving, CancellationToken stopping)
    {
        string?[] refused = await Task.WhenAll(moving.Select(p => EvictAsync(p, stopping)));
        if (Array.Find(refused, static r => r is not null) is { } why)
        {
            return why;
        }

        DateTimeOffset end = time.GetSteadyNow() + settings.GraceMax + AfterGrace;
        HashSet<string> uids = [.. moving.Select(static p => p.Uid)];
        while (PodsOn(node).Any(p => uids.Contains(p.Uid)))
        {
            if (time.GetSteadyNow() > end)
            {
                return "the evicted pods did not terminate in time";
            }

            await time.DelayAsync(LookPause, stopping);
        }

        return null;
    }

    private async Task<string?> EvictAsync(KubeObject pod, CancellationToken stopping)
    {
        events.Normal(pod, "ScaleDown", "deleting pod for node scale down");
        DateTimeOffset end = time.GetSteadyNow() + settings.EvictionTime;
        long grace = Math.Min(pod.Spec.Long("terminationGracePeriodSeconds", 30), (long)settings.GraceMax.TotalSeconds);
        JsonObject eviction = new()
        {
            ["apiVersion"] = "policy/v1", ["kind"] = "Eviction",
            ["metadata"] = new JsonObject { ["name"] = pod.Name, ["namespace"] = pod.Namespace },
            ["deleteOptions"] = new JsonObject { ["gracePeriodSeconds"] = grace, ["preconditions"] = new JsonObject { ["uid"] = pod.Uid } },
        };
        while (true)
        {
            try
            {
                await client.CreateAsync(Resources.Pods, pod.Key, eviction, RequestOptions.For("eviction"), stopping);
                return null;
            }
            catch (StatusException e) when (e.IsNotFound || e.IsConflict)
            {
                return null; // The pod was already deleted, or recreated with another UID.
            }
            catch (StatusException e) when (time.GetSteadyNow() + EvictionPause > end)
            {
                events.Warning(pod, "ScaleDownFailed", "failed to delete pod for ScaleDown");
                return $"pod {pod.Key} could not be evicted: {e.Message}";
            }
            catch (StatusException)
            {
                await time.DelayAsync(EvictionPause, stopping); // the disruption budget may allow the eviction later
            }
        }
    }
}
