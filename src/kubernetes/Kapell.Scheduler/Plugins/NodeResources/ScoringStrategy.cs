using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.NodeResources;

/// <summary>The scoring strategies of NodeResourcesFit.</summary>
internal enum ScoringKind
{
    LeastAllocated,
    MostAllocated,
    RequestedToCapacityRatio,
}

/// <summary>A point of the piecewise linear function that maps utilization to a score.</summary>
/// <param name="Utilization">The utilization in percent.</param>
/// <param name="Score">The score, from 0 to 100.</param>
internal readonly record struct ShapePoint(long Utilization, long Score);

/// <summary>The scoring of NodeResourcesFit: the resource weights, and whether full or empty nodes are preferred.</summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/noderesources/fit.go</remarks>
internal sealed record ScoringStrategy(ScoringKind Kind, IReadOnlyList<(string Name, long Weight)> Resources,
    IReadOnlyList<ShapePoint> Shape)
{
    private const long Percent = 100;

    public static ScoringStrategy Default { get; } = new(ScoringKind.LeastAllocated, [("cpu", 1), ("memory", 1)], []);

    public long Score(PodInfo pod, NodeInfo node)
    {
        long sum = 0, weights = 0;
        for (int i = 0; i < Resources.Count; i++) // an enumerator would be allocated for each node
        {
            (string name, long weight) = Resources[i];
            ResourceShare share = ResourceShare.Of(pod, node, name, asRequested: false);
            long score = share.Capacity == 0 ? 0 : Of(share);
            if (share.Capacity > 0 && (score > 0 || Kind != ScoringKind.RequestedToCapacityRatio))
            {
                sum += score * weight;
                weights += weight;
            }
        }

        return weights == 0 ? 0 : Kind == ScoringKind.RequestedToCapacityRatio
            ? (long)Math.Round((double)sum / weights, MidpointRounding.AwayFromZero) : sum / weights;
    }

    private long Of(ResourceShare share)
    {
        long used = Math.Min(share.Requested, share.Capacity);
        return Kind switch
        {
            ScoringKind.LeastAllocated => PercentOf(share.Capacity - used, share.Capacity),
            ScoringKind.MostAllocated => PercentOf(used, share.Capacity),
            _ => OnLine(PercentOf(used, share.Capacity)),
        };
    }

    private static long PercentOf(long part, long all) =>
        part <= long.MaxValue / Percent ? part * Percent / all : (long)((Int128)part * Percent / all);

    private long OnLine(long used)
    {
        ShapePoint before = Shape[0];
        foreach (ShapePoint point in Shape)
        {
            if (used <= point.Utilization)
            {
                long rise = (point.Score - before.Score) * (used - before.Utilization);
                return point == before ? point.Score : before.Score + (rise / (point.Utilization - before.Utilization));
            }

            before = point;
        }

        return before.Score;
    }
}
