using Kapell.Core.Pods;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.NodePorts;

/// <summary>Rejects nodes where a host port of the pod is already in use.</summary>
public sealed class NodePortsPlugin : IFilterPlugin
{
    /// <inheritdoc/>
    public string Name => "NodePorts";

    /// <inheritdoc/>
    public bool Concerns(PodInfo pod) => pod.HostPorts.Count > 0;

    /// <inheritdoc/>
    public bool MayHelp(PodInfo pod, ClusterChange change) => change.MakesFit(this, pod) || change.Gone is { HostPorts.Count: > 0 };

    /// <inheritdoc/>
    public FilterResult Filter(PodInfo pod, NodeInfo node) =>
        HostPort.AnyConflict(pod.HostPorts, node.UsedPorts)
            ? FilterResult.Unschedulable("node(s) didn't have free ports for the requested pod ports")
            : FilterResult.Fits;
}
