using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Component;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Servers;

/// <summary>Cordons a node and evicts its pods, as <c>kubectl drain</c> does.</summary>
/// <param name="client">A client with administrator rights.</param>
internal sealed class NodeDrain(KubeClient client, string name, TimeProvider time)
{
    /// <returns>The number of pods that were evicted.</returns>
    /// <exception cref="UpException">The limit has passed.</exception>
    public async Task<int> RunAsync(TimeSpan limit, CancellationToken stopping)
    {
        ObjectKey key = new("", name);
        await client.MergeAsync(Resources.Nodes, key, new JsonObject { ["spec"] = new JsonObject { ["unschedulable"] = true } }, stopping);
        int moved = 0;
        await new Polling(time, limit) { Interval = TimeSpan.FromSeconds(1) }.UntilAsync($"the pods on {name} are not evicted",
            $"run the same command again, with a longer --timeout; or keep the node: kubectl uncordon {name}", async () =>
        {
            KubeList all = await client.ListAsync(Resources.Pods, "", ListOptions.None with { FieldSelector = "spec.nodeName=" + name },
                stopping);
            KubeObject[] moving = [.. all.Items.Where(Moves)];
            moved = Math.Max(moved, moving.Length);

            // Pods of a node that is not Ready cannot terminate, and are force-deleted. A machine that has just died still seems Ready.
            bool isSilent = await client.FindAsync(Resources.Nodes, key, stopping) is not { } node || !node.IsReady();
            string why = "";
            foreach (KubeObject pod in moving.Where(p => isSilent || !p.IsDeleting))
            {
                why = await EvictAsync(pod, isSilent, stopping) ?? why;
            }

            return moving.Length == 0 ? null : $"{moving.Length} are left, such as {moving[0].Key}. {why}";
        }, stopping);
        return moved;
    }

    /// <summary>True for pods to evict: all but static pods, finished pods and pods of DaemonSets.</summary>
    private static bool Moves(KubeObject pod) =>
        !pod.Annotations.ContainsKey("kubernetes.io/config.mirror") && pod.Status.Text("phase") is not ("Succeeded" or "Failed")
        && !pod.Metadata.Items("ownerReferences").Any(static o => o.Text("kind") == "DaemonSet");

    private async Task<string?> EvictAsync(KubeObject pod, bool isSilent, CancellationToken stopping)
    {
        try
        {
            if (isSilent)
            {
                await client.DeleteAsync(Resources.Pods, pod.Key, new DeleteOptions { GracePeriodSeconds = 0, PreconditionUid = pod.Uid },
                    stopping);
            }
            else
            {
                await client.CreateAsync(Resources.Pods, pod.Key, new JsonObject
                {
                    ["apiVersion"] = "policy/v1",
                    ["kind"] = "Eviction",
                    ["metadata"] = new JsonObject { ["name"] = pod.Name, ["namespace"] = pod.Namespace },
                    ["deleteOptions"] = new JsonObject { ["preconditions"] = new JsonObject { ["uid"] = pod.Uid } },
                }, RequestOptions.For("eviction"), stopping);
            }

            return null;
        }
        catch (StatusException e) when (e.IsNotFound || e.IsConflict)
        {
            return null; // the pod is deleted, or replaced by one with the same name
        }
        catch (StatusException e) when (e.Code == 429)
        {
            return e.Message; // a PodDisruptionBudget allows no eviction now
        }
    }
}
