using Kapell.Client;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.ReplicaSets;

/// <summary>The differences between ReplicaSets and ReplicationControllers: names and the form of the selector.</summary>
/// <param name="Account">The controller's service account, which is also the source of its events.</param>
internal sealed record ReplicaKind(GroupVersionResource Resource, string Kind, string Controller, string Account,
    Func<KubeObject, LabelMatch> SelectorOf)
{
    public static readonly ReplicaKind ReplicaSet =
        new(Resources.ReplicaSets, "ReplicaSet", "replicaset-controller", "replicaset-controller",
            static o => LabelMatch.Of(o.Spec.Get("selector")));

    public static readonly ReplicaKind ReplicationController = new(Resources.ReplicationControllers, "ReplicationController",
        "replicationcontroller-controller", "replication-controller", static o => LabelMatch.OfMap(o.Spec.TextMap("selector")));
}
