using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.NodeName;

/// <summary>Restricts a pod with spec.nodeName to that node.</summary>
public sealed class NodeNamePlugin : IFilterPlugin
{
    /// <inheritdoc/>
    public string Name => "NodeName";

    /// <inheritdoc/>
    public bool Concerns(PodInfo pod) => pod.NodeName.Length > 0;

    /// <inheritdoc/>
    public bool MayHelp(PodInfo pod, ClusterChange change) => change.MakesFit(this, pod);

    /// <inheritdoc/>
    public FilterResult Filter(PodInfo pod, NodeInfo node) =>
        pod.NodeName.Length == 0 || pod.NodeName == node.Name ? FilterResult.Fits
            : FilterResult.Never("node(s) didn't match the requested node name");
}
