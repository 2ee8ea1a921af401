using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Shared;

/// <summary>Accessors for the node state that controllers need.</summary>
internal static class NodeView
{
    /// <summary>True if an operator has declared that the node is shut down (KEP-2268), and it does not report as ready.</summary>
    public static bool IsOutOfService(this KubeObject node) =>
        !node.IsReady() && node.Spec.Items("taints").Any(static t => t.Text("key") == "node.kubernetes.io/out-of-service");
}
