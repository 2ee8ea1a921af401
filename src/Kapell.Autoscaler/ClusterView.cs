using Kapell.Autoscaler.ScaleDown;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;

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

    /// <summary>Returns the pending pods that a scheduler has marked Unschedulable.</summary>
    public IReadOnlyList<PodInfo> Unschedulable() =>
    [
        .. Pods.Store.ByIndex("node", "").Where(static p => !p.IsDeleting && p.Status.Items("conditions").Any(static c =>
            c.Text("type") == "PodScheduled" && c.Text("status") == "False" && c.Text("reason") == "Unschedulable"))
            .Select(static p => new PodInfo(p)),
    ];
}
