using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Hosting.Decisions;

/// <summary>A bound local volume of a hosted cluster, on a node that is a pod.</summary>
/// <param name="Claim">The claim in the hosted cluster, as <c>NAMESPACE/NAME</c>.</param>
/// <param name="Created">The volume's creation timestamp, or the time at which a restore has sent its files.</param>
internal sealed record NodeVolume(string Node, string Claim, string Created)
{
    public static NodeVolume Read(JsonElement json) => new(json.Text("node"), json.Text("claim"), json.Text("created"));

    public JsonNode ToJson() => new JsonObject { ["node"] = Node, ["claim"] = Claim, ["created"] = Created };
}

/// <summary>Reports on the applications' local volumes on node pods.</summary>
internal static class NodeVolumes
{
    public const string StatusField = "nodesWithVolumes";

    /// <summary>The nodes that hold such files: as the control plane reports them, or while it is silent as it last did.</summary>
    public static string[] Holders(Situation now)
    {
        IEnumerable<string> nodes = now.Cluster.NodesWithVolumes;
        if (now.Active is { Works: true, State: { } state })
        {
            // A volume that has lost its files counts too, because its application may have written new ones.
            nodes = state.Holders ?? state.Volumes.Select(static volume => volume.Node);
        }

        bool HasRun(string node) => PodOf(now, node) is not null || now.Cluster.NodesWithVolumes.Contains(node);
        return [.. nodes.Where(HasRun).Distinct().Order(StringComparer.Ordinal)];
    }

    public static IEnumerable<string> FaultsOf(Situation now)
    {
        if (now.Active?.State is not { } state)
        {
            yield break;
        }

        foreach ((string node, string claim, string created) in state.Volumes)
        {
            KubeObject? disk = NodeClaims.Find(now, node);
            string? since = NodeClaims.SinceOf(disk);
            if (since is null && PodOf(now, node) is { } pod && !NodeClaims.IsMountedBy(pod))
            {
                since = pod.Metadata.Text("creationTimestamp");
            }

            bool isWanted = state.Nodes.Contains(node);
            if (since is null ? !isWanted : string.CompareOrdinal(since, created) > 0)
            {
                yield return $"the claim {claim} lost its files with a former disk of the node {node}; replace the claim";
            }
            else if (disk is { IsDeleting: true })
            {
                yield return $"the claim {disk.Name}, with the files of {claim}, is being deleted; "
                    + "set its volume's reclaim policy to Retain";
            }
            else if (!isWanted)
            {
                yield return $"the claim {claim} has its files on the node {node}, which does not run; raise the max of its group";
            }
        }
    }

    private static KubeObject? PodOf(Situation now, string node) =>
        NodePods.Of(now.Facts).FirstOrDefault(pod => pod.Labels[TenantObjects.NodeLabel] == node);
}
