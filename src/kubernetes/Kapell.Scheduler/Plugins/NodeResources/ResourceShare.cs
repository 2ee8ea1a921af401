using Kapell.Core.Pods;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.NodeResources;

/// <summary>The use of one resource on a node if the pod were scheduled there.</summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/noderesources/resource_allocation.go</remarks>
/// <param name="Requested">The total requests, including the pod's.</param>
/// <param name="Capacity">The allocatable amount; 0 if the resource is left out of the score.</param>
internal readonly record struct ResourceShare(long Requested, long Capacity)
{
    /// <param name="pod">The pod being scheduled.</param>
    /// <param name="node">A feasible node.</param>
    /// <param name="resource">The resource name.</param>
    /// <param name="asRequested">False assumes default requests for containers without CPU or memory requests, so they spread too.</param>
    public static ResourceShare Of(PodInfo pod, NodeInfo node, string resource, bool asRequested)
    {
        ref readonly NodeRoom room = ref node.Room;
        ComputeResources more = asRequested ? pod.Requests : pod.NonZeroRequests;
        return resource switch
        {
            "cpu" => new ResourceShare((asRequested ? room.UsedMilliCpu : room.LikelyMilliCpu) + more.MilliCpu, room.MilliCpu),
            "memory" => new ResourceShare((asRequested ? room.UsedMemory : room.LikelyMemory) + more.Memory, room.Memory),
            "ephemeral-storage" => new ResourceShare(room.UsedEphemeralStorage + pod.Requests.EphemeralStorage, room.EphemeralStorage),
            _ when pod.Requests.Scalar.GetValueOrDefault(resource) is > 0 and var amount =>
                new ResourceShare(node.Requested.Scalar.GetValueOrDefault(resource) + amount,
                    node.Allocatable.Scalar.GetValueOrDefault(resource)),
            _ => default, // an extended resource that the pod does not request is not scored
        };
    }
}
