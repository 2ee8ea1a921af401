using Kapell.Core.Pods;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.NodeResources;

/// <summary>
/// Rejects nodes with too few free resources for the pod's requests. By default it prefers the nodes with the most free CPU and memory
/// (LeastAllocated).
/// </summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/noderesources/fit.go</remarks>
public sealed class NodeResourcesFitPlugin : IFilterPlugin, IScorePlugin
{
    /// <inheritdoc/>
    public string Name => "NodeResourcesFit";

    /// <inheritdoc/>
    public int Weight { get; init; } = 1;

    /// <summary>The extended resources that are not checked, by name or by group (the part before the slash).</summary>
    public IReadOnlySet<string> Ignored { get; init; } = new HashSet<string>();

    internal ScoringStrategy Strategy { get; init; } = ScoringStrategy.Default;

    /// <summary>Returns true if a DeviceClass provides the extended resource. Null if dynamic resource allocation is off.</summary>
    internal Func<string, bool>? IsBackedByDevices { get; init; }

    /// <inheritdoc/>
    public bool MayHelp(PodInfo pod, ClusterChange change) =>
        change.MakesFit(this, pod) || change.Gone is not null || (change.IsAboutDevices && pod.Requests.Scalar.Count > 0);

    /// <inheritdoc/>
    public FilterResult Filter(PodInfo pod, NodeInfo node)
    {
        ComputeResources want = pod.Requests;
        ref readonly NodeRoom room = ref node.Room;
        return want.Scalar.Count == 0 && room.UsedPods < room.Pods && Has(want.MilliCpu, room.UsedMilliCpu, room.MilliCpu)
            && Has(want.Memory, room.UsedMemory, room.Memory)
            && Has(want.EphemeralStorage, room.UsedEphemeralStorage, room.EphemeralStorage) ? FilterResult.Fits : Explain(want, node);
    }

    /// <inheritdoc/>
    public long Score(PodInfo pod, NodeInfo node) => Strategy.Score(pod, node);

    private static bool Has(long amount, long taken, long capacity) => amount <= 0 || amount <= capacity - taken;

    private FilterResult Explain(ComputeResources want, NodeInfo node)
    {
        ComputeResources all = node.Allocatable, used = node.Requested;
        List<string> lacking = [];
        bool never = false;
        if (node.Pods.Count + 1 > all.Pods)
        {
            lacking.Add("Too many pods");
        }

        Demand("cpu", want.MilliCpu, used.MilliCpu, all.MilliCpu);
        Demand("memory", want.Memory, used.Memory, all.Memory);
        Demand("ephemeral-storage", want.EphemeralStorage, used.EphemeralStorage, all.EphemeralStorage);
        foreach ((string name, long amount) in want.Scalar.Where(r => !Ignored.Contains(r.Key) && !Ignored.Contains(r.Key.Split('/')[0])))
        {
            // On a node without a device plugin for the resource, DynamicResources looks for devices of its class.
            long capacity = all.Scalar.GetValueOrDefault(name);
            if (capacity > 0 || IsBackedByDevices?.Invoke(name) != true)
            {
                Demand(name, amount, used.Scalar.GetValueOrDefault(name), capacity);
            }
        }

        return lacking.Count == 0 ? FilterResult.Fits : new FilterResult(lacking, never);

        void Demand(string name, long amount, long taken, long capacity)
        {
            if (amount > 0 && amount > capacity - taken)
            {
                lacking.Add("Insufficient " + name);
                never |= amount > capacity;
            }
        }
    }
}
