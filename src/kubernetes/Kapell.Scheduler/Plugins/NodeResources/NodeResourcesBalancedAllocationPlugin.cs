using Kapell.Core.Pods;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.NodeResources;

/// <summary>Prefers nodes whose resources would be used to the same degree.</summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/noderesources/balanced_allocation.go</remarks>
public sealed class NodeResourcesBalancedAllocationPlugin : IScorePlugin
{
    private const int StackMax = 64;

    /// <inheritdoc/>
    public string Name => "NodeResourcesBalancedAllocation";

    /// <inheritdoc/>
    public int Weight { get; init; } = 1;

    /// <summary>The names of the resources to balance.</summary>
    public IReadOnlyList<string> Resources { get; init; } = ["cpu", "memory"];

    /// <summary>Skips pods without requests: they never change the balance, so all of them would go to the same node.</summary>
    public bool BeginScore(PodInfo pod, IReadOnlyList<NodeInfo> fitting) => Resources.Any(r => Asks(pod.Requests, r));

    /// <inheritdoc/>
    public long Score(PodInfo pod, NodeInfo node)
    {
        Span<double> shares = Resources.Count <= StackMax ? stackalloc double[Resources.Count] : new double[Resources.Count];
        int count = 0;
        for (int i = 0; i < shares.Length; i++)
        {
            ResourceShare share = ResourceShare.Of(pod, node, Resources[i], asRequested: true);
            if (share.Capacity > 0)
            {
                shares[count++] = Math.Min(1, (double)share.Requested / share.Capacity);
            }
        }

        return (long)((1 - Deviation(shares[..count])) * IScorePlugin.ScoreMax);
    }

    private static bool Asks(ComputeResources requests, string resource) => resource switch
    {
        "cpu" => requests.MilliCpu > 0,
        "memory" => requests.Memory > 0,
        "ephemeral-storage" => requests.EphemeralStorage > 0,
        _ => requests.Scalar.GetValueOrDefault(resource) > 0,
    };

    private static double Deviation(ReadOnlySpan<double> shares)
    {
        if (shares.Length < 2)
        {
            return 0;
        }

        double mean = 0, squares = 0;
        foreach (double share in shares)
        {
            mean += share / shares.Length;
        }

        foreach (double share in shares)
        {
            squares += (share - mean) * (share - mean) / shares.Length;
        }

        return Math.Sqrt(squares);
    }
}
