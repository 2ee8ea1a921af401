using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.WebConsole.Cluster;

/// <summary>The scheduler's verdict on one node for a pod.</summary>
/// <param name="Reason">The reason why the scheduler rejects the node; empty if the pod fits.</param>
/// <param name="Points">The node's score, if the pod fits.</param>
internal sealed record NodeAnswer(string Node, string Reason, long Points);

/// <summary>Runs the scheduler's filters and scoring on every node for an unscheduled pod.</summary>
internal interface IPlacement
{
    Task<IReadOnlyList<NodeAnswer>> AskAsync(KubeClient client, KubeObject pod, CancellationToken cancellation);
}
