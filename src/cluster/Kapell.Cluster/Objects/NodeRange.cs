using System.Net;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Cluster.DataFolder;
using Kapell.Controllers.Nodes;

namespace Kapell.Cluster.Objects;

/// <summary>
/// Assigns a node's pod CIDR. The value in the Node object is authoritative, because the other nodes route to it. A missing Node is created
/// with a free CIDR before its first pod runs. All ranges are <see cref="DualStack"/> lists.
/// </summary>
internal static class NodeRange
{
    private const string Nodes = "/api/v1/nodes";

    /// <summary>Waits until the node has a pod CIDR, and saves that in the data folder.</summary>
    /// <param name="ranges">The preferred pod CIDR, as for <see cref="EnsureAsync"/>, and the cluster CIDR.</param>
    public static async Task<string> TakeAsync(ClusterClient client, ClusterLayout layout, string node,
        (string? Wanted, string Network) ranges, Polling polling, CancellationToken stopping)
    {
        string? range = null;
        await polling.UntilAsync("the cluster has not assigned a pod CIDR to this machine", "run the same command again", async () =>
        {
            (range, string why) = await EnsureAsync(client, node, ranges.Wanted, ranges.Network, stopping);
            return range is null ? why : null;
        }, stopping);
        PrivateFile.WritePublic(layout.PodRangeFile, Encoding.ASCII.GetBytes(range + "\n"));
        return range!;
    }

    /// <param name="wanted">
    /// The preferred CIDR of a server whose controllers do not run yet, used if no other node has it. Null leaves the choice to the node
    /// IPAM controller: machines that choose at the same moment would take the same block.
    /// </param>
    /// <returns>The pod CIDR, or null and the reason why it is not assigned yet.</returns>
    /// <exception cref="UpException">The node's pod CIDR is outside the cluster CIDR, or no block is free.</exception>
    public static async Task<(string? Range, string Why)> EnsureAsync(ClusterClient client, string node, string? wanted, string network,
        CancellationToken stopping)
    {
        (bool good, string text) = await client.TryGetAsync(Nodes, stopping);
        if (!good)
        {
            return (null, text);
        }

        JsonArray all = JsonNode.Parse(text)?["items"] as JsonArray ?? [];
        JsonObject? own = all.OfType<JsonObject>().FirstOrDefault(n => (string?)n["metadata"]?["name"] == node);
        if (RangeOf(own) is { } given)
        {
            return IsPartOf(given, network) ? (given, "")
                : throw new UpException($"node {node} has the pods' range {given}, which is not part of {network}",
                $"put such a range, like {Around(given)}, into the data folder's conf/cluster-cidr; or delete the node, which loses its " +
                    $"volumes: kubectl delete node {node}");
        }

        HashSet<string> taken = [.. all.OfType<JsonObject>().Select(RangeOf).OfType<string>().SelectMany(DualStack.Items)];
        string range = DualStack.Map(wanted ?? Cidr.FirstNodeRange(network), one => !taken.Contains(one) ? one
            : CidrBlocks.Parse(DualStack.Find(network, one) ?? "", IPNetwork.Parse(one).PrefixLength)?.FirstFree(taken)
            ?? throw new UpException($"all blocks of the pods' range {network} belong to nodes",
                "delete nodes that are gone: kubectl get nodes; kubectl delete node NAME"));
        JsonObject json = own?.DeepClone().AsObject()
            ?? new JsonObject { ["apiVersion"] = "v1", ["kind"] = "Node", ["metadata"] = new JsonObject { ["name"] = node } };
        if (wanted is null)
        {
            (bool exists, string error) = await client.TryCreateAsync(Nodes, json, stopping);
            return (null, exists ? "the controller manager, or its node IPAM controller, does not run" : error);
        }

        JsonObject spec = json["spec"] as JsonObject ?? [];
        (spec["podCIDR"], spec["podCIDRs"]) =
            (DualStack.Primary(range), new JsonArray([.. DualStack.Items(range).Select(static r => (JsonNode)r)]));
        json["spec"] = spec.Parent is null ? spec : spec.DeepClone();
        (bool made, string said) = own is null ? await client.TryCreateAsync(Nodes, json, stopping)
            : await client.TryReplaceAsync(Nodes, json, stopping);
        // After a conflict the response may have no pod CIDR; the caller's next attempt reads the other writer's.
        return made && RangeOf(JsonNode.Parse(said) as JsonObject) is { } kept ? (kept, "") : (null, said);
    }

    /// <summary>Infers the cluster CIDR from the nodes' pod CIDRs, for an etcd that was restored without the cluster's settings.</summary>
    /// <returns>The inferred CIDR; null if <paramref name="network"/> already contains all pod CIDRs.</returns>
    public static async Task<string?> OtherNetworkAsync(ClusterClient client, string network, CancellationToken stopping)
    {
        JsonArray all = (await client.TryReadAsync(Nodes, stopping))?["items"] as JsonArray ?? [];
        return all.OfType<JsonObject>().Select(RangeOf).OfType<string>().FirstOrDefault(r => !IsPartOf(r, network)) is { } range
            ? Around(range) : null;
    }

    /// <summary>Describes each real node that has the pod CIDR of an older one. Other machines route only to the older node.</summary>
    public static IEnumerable<string> Conflicts(IEnumerable<JsonObject> nodes) => nodes
        .Where(static n => RangeOf(n) is not null && n["metadata"]?["labels"]?["kapell.io/simulated"] is null)
        .OrderBy(static n => $"{n["metadata"]?["creationTimestamp"]} {n["metadata"]?["name"]}", StringComparer.Ordinal)
        .GroupBy(RangeOf, static n => n["metadata"]?["name"])
        .SelectMany(static same => same.Skip(1).Select(name =>
            $"{name} has the pod CIDR {same.Key} of {same.First()}, so its pods are unreachable\n"
                + $"  next: kapell down there; kubectl delete node {name}, which loses its volumes; then start it again"));

    /// <returns>A Node's pod CIDRs; null if it has none yet.</returns>
    public static string? RangeOf(JsonObject? node) =>
        node?["spec"]?["podCIDRs"] is JsonArray { Count: > 1 } both ? string.Join(',', both.Select(static r => (string?)r))
        : (string?)node?["spec"]?["podCIDR"] is { Length: > 0 } range ? range : null;

    private static bool IsPartOf(string ranges, string network) => DualStack.Items(ranges).All(range =>
        IPNetwork.TryParse(range, out IPNetwork inner) && IPNetwork.TryParse(DualStack.Find(network, range), out IPNetwork outer)
            && outer.PrefixLength <= inner.PrefixLength && outer.Contains(inner.BaseAddress));

    /// <summary>The /16 or /56 that contains each of a node's pod CIDRs.</summary>
    private static string Around(string ranges) => DualStack.Map(ranges, static range =>
    {
        byte[] bytes = IPNetwork.Parse(range).BaseAddress.GetAddressBytes();
        int kept = bytes.Length == 4 ? 2 : 7;
        bytes.AsSpan(kept).Clear();
        return $"{new IPAddress(bytes)}/{kept * 8}";
    });
}
