using Kapell.Autoscaler.ScaleDown;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;

namespace Kapell.Autoscaler;

/// <summary>The informers of the autoscaler.</summary>
internal sealed class ClusterView
{
    private static readonly GroupVersionResource Daemons = new("apps", "v1", "daemonsets");

    public ClusterView(InformerFactory informers)
    {
        (Nodes, Pods, Budgets, DaemonSets) = (informers.For(Resources.Nodes), informers.For(Resources.Pods),
            informers.For(Resources.PodDisruptionBudgets), informers.For(Daemons));
        NodeRemover.Prepare(Pods);
    }

    public Informer Nodes { get; }

    public Informer Pods { get; }

    public Informer Budgets { get; }

    public Informer DaemonSets { get; }

    /// <summary>
    /// Takes the snapshot for one round. Pods are read before nodes, so that a pod never seems unschedulable for lack of a node that
    /// already runs it.
    /// </summary>
    public ClusterSnapshot Snapshot() => new(Pods.List(), Nodes.List(), DaemonSets.List(), Budgets.List());
}
