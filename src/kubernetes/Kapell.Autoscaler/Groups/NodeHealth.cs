using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Autoscaler.Groups;

internal static class NodeHealth
{
    /// <summary>True for a new node that is not yet ready for pods. After the provision time it is treated as unready instead.</summary>
    public static bool IsStarting(KubeObject node, TimeSpan patience, DateTimeOffset now) =>
        (!node.IsReady() || node.Spec.Items("taints")
            .Any(static t => t.Text("key").StartsWith("node.kubernetes.io/", StringComparison.Ordinal)
                && t.Text("key") != "node.kubernetes.io/unschedulable"))
        && KubeTime.TryParse(node.Metadata.Text("creationTimestamp"), out DateTimeOffset made) && now - made < patience;
}
