using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>Records a Warning event for a node, which <c>kubectl get events</c> and <c>kubectl describe node</c> show.</summary>
internal static class NodeWarning
{
    public static Task SendAsync(KubeClient client, string node, string reason, string message, DateTimeOffset now)
    {
        string at = KubeTime.Format(now);
        return client.CreateAsync(Resources.Events, "default", new JsonObject
        {
            ["apiVersion"] = "v1", ["kind"] = "Event",
            ["metadata"] = new JsonObject { ["name"] = $"{node}.{now.UtcTicks:x}", ["namespace"] = "default" },
            // Kubelets also use the node's name as the uid.
            ["involvedObject"] = new JsonObject { ["apiVersion"] = "v1", ["kind"] = "Node", ["name"] = node, ["uid"] = node },
            ["type"] = "Warning", ["reason"] = reason, ["message"] = message,
            ["source"] = new JsonObject { ["component"] = "kapell", ["host"] = node },
            ["firstTimestamp"] = at, ["lastTimestamp"] = at, ["count"] = 1,
        }, CancellationToken.None);
    }
}
