using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Servers;

/// <summary>
/// Removes a machine from the cluster permanently: drains its pods, removes its etcd member and its Node, and revokes its certificates.
/// </summary>
/// <param name="client">A client with administrator rights.</param>
internal sealed class NodeRemoval(KubeClient client, StoreMembers members, TimeProvider time, TextWriter output)
{
    private static readonly ObjectKey RemovedNodes = new("kube-system", "kapell-removed-nodes");
    private static readonly TimeSpan LookEvery = TimeSpan.FromSeconds(1);

    /// <param name="patience">The timeout of the drain.</param>
    /// <param name="holdsKeys">True for a server, also a former one that has no Node and no member.</param>
    /// <exception cref="UpException">The cluster has no such machine, or the drain times out.</exception>
    public async Task RunAsync(string name, bool holdsKeys, TimeSpan patience, CancellationToken stopping)
    {
        KubeObject? node = await FindAsync(name, stopping);
        if (node is not null)
        {
            await client.PatchAsync(Resources.Nodes, node.Key, PatchKind.Merge,
                new JsonObject { ["spec"] = new JsonObject { ["unschedulable"] = true } }, stopping);
            output.WriteLine($"{name} takes no new pods; {await DrainAsync(node, patience, stopping)}");
        }

        bool wasServer = await members.RemoveAsync(name, stopping);
        if (node is null && !wasServer && !holdsKeys && !(await TimesAsync(client, stopping)).ContainsKey(name))
        {
            throw new UpException($"the cluster has no machine named {name}", "kubectl get nodes lists them");
        }

        if (wasServer)
        {
            output.WriteLine($"{name} is no member of the store any more");
        }

        await RevokeAsync(name, stopping);
        if (node is not null)
        {
            await client.DeleteAsync(Resources.Nodes, node.Key, DeleteOptions.None, stopping);
        }

        output.WriteLine($"{name} is removed: its certificates are refused, and kapell there stops its pods");
    }

    /// <summary>The time of each removal, by the machine's name.</summary>
    public static async Task<IReadOnlyDictionary<string, string>> TimesAsync(KubeClient client, CancellationToken stopping)
    {
        try
        {
            return (await client.GetAsync(Resources.ConfigMaps, RemovedNodes, stopping)).Root.TextMap("data");
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return new Dictionary<string, string>();
        }
    }

    private async Task<KubeObject?> FindAsync(string name, CancellationToken stopping)
    {
        try
        {
            return await client.GetAsync(Resources.Nodes, new ObjectKey("", name), stopping);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return null;
        }
    }

    /// <summary>
    /// Evicts the node's pods, as <c>kubectl drain</c> does. Pods of a node that is not Ready cannot terminate, and are force-deleted.
    /// </summary>
    private async Task<string> DrainAsync(KubeObject node, TimeSpan patience, CancellationToken stopping)
    {
        long began = time.GetTimestamp();
        int moved = 0;
        while (true)
        {
            KubeList all = await client.ListAsync(Resources.Pods, "",
                ListOptions.None with { FieldSelector = "spec.nodeName=" + node.Name }, stopping);
            KubeObject[] moving = [.. all.Items.Where(Moves)];
            moved = Math.Max(moved, moving.Length);
            if (moving.Length == 0)
            {
                return $"{moved} pod{(moved == 1 ? "" : "s")} moved away";
            }

            string why = "";
            bool isSilent = await FindAsync(node.Name, stopping) is not { } now || !now.IsReady(); // a machine that just died seems Ready
            foreach (KubeObject pod in moving.Where(p => isSilent || !p.IsDeleting))
            {
                why = await SendAwayAsync(pod, isSilent, stopping) ?? why;
            }

            if (time.GetElapsedTime(began) > patience)
            {
                throw new UpException($"{moving.Length} pods on {node.Name} were not evicted in time, such as "
                    + $"{moving[0].Key}{(why.Length > 0 ? ": " + why : "")}", "run the same command again, with a longer --timeout");
            }

            await time.DelayAsync(LookEvery, stopping);
        }
    }

    private async Task<string?> SendAwayAsync(KubeObject pod, bool isSilent, CancellationToken stopping)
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
                    ["apiVersion"] = "policy/v1", ["kind"] = "Eviction",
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

    /// <summary>True for pods to evict: all but static pods, finished pods and pods of DaemonSets.</summary>
    private static bool Moves(KubeObject pod) =>
        !pod.Annotations.ContainsKey("kubernetes.io/config.mirror") && pod.Status.Text("phase") is not ("Succeeded" or "Failed")
        && !pod.Metadata.Items("ownerReferences").Any(static o => o.Text("kind") == "DaemonSet");

    /// <summary>Revokes the node's certificates, by recording the time in the ConfigMap that the API server's RemovedNodes reads.</summary>
    private async Task RevokeAsync(string name, CancellationToken stopping)
    {
        JsonObject data = new() { [name] = KubeTime.Format(time.GetUtcNow()) };
        try
        {
            await client.PatchAsync(Resources.ConfigMaps, RemovedNodes, PatchKind.Merge, new JsonObject { ["data"] = data }, stopping);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            await client.CreateAsync(Resources.ConfigMaps, RemovedNodes.Namespace, new JsonObject
            {
                ["apiVersion"] = "v1", ["kind"] = "ConfigMap", ["metadata"] = new JsonObject { ["name"] = RemovedNodes.Name },
                ["data"] = data.DeepClone(),
            }, stopping);
        }
    }
}
