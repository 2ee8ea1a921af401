using Kapell.Core.Nodes;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.NodeDeclaredFeatures;

/// <summary>Rejects nodes whose status.declaredFeatures lacks a kubelet feature that the pod needs.</summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/nodedeclaredfeatures</remarks>
internal sealed class NodeDeclaredFeaturesPlugin : IFilterPlugin
{
    public string Name => "NodeDeclaredFeatures";

    public bool Concerns(PodInfo pod) => DeclaredFeatures.ToRun(pod.Object.Spec).Any();

    public bool MayHelp(PodInfo pod, ClusterChange change) => change.MakesFit(this, pod);

    public FilterResult Filter(PodInfo pod, NodeInfo node) =>
        DeclaredFeatures.ToRun(pod.Object.Spec).All(needed => node.Node!.Status.Items("declaredFeatures").Any(f => f.ValueEquals(needed)))
            ? FilterResult.Fits : FilterResult.Never("node(s) didn't match Pod's required features");
}
