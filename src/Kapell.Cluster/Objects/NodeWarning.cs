using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>Records a Warning event for a node, which <c>kubectl get events</c> and <c>kubectl describe node</c> show.</summary>
internal static class NodeWarning
{
    private const string Events = "/api/v1/namespaces/default/events";

    /// <returns>The error text, or null on success.</returns>
    public static async Task<string?> SendAsync(ClusterClient client, string node, string reason, string message, DateTimeOffset now,
        CancellationToken stopping)
    {
        string at = KubeTime.Format(now);
        (bool sent, string text) = await client.TryCreateAsync(Events, new JsonObject
        {
            ["apiVersion"] = "v1", ["kind"] = "Event",
            ["metadata"] = new JsonObject { ["name"] = $"{node}.{now.UtcTicks:x}", ["namespace"] = "default" },
            // Kubelets also use the node's name as the uid.
            ["involvedObject"] = new JsonObject { ["apiVersion"] = "v1", ["kind"] = "Node", ["name"] = node, ["uid"] = node },
            ["type"] = "Warning", ["reason"] = reason, ["message"] = message,
            ["source"] = new JsonObject { ["component"] = "kapell", ["host"] = node },
            ["firstTimestamp"] = at, ["lastTimestamp"] = at, ["count"] = 1,
        }, stopping);
        return sent ? null : text;
    }
}
