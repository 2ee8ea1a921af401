using Kapell.Base;

namespace Kapell.Autoscaler.ScaleUp;

/// <summary>Chooses which node group to scale up. Ties are broken at random.</summary>
/// <remarks>Kubernetes: cluster-autoscaler/expander</remarks>
internal sealed class Expander(string strategy, Prng random)
{
    public static readonly IReadOnlyList<string> Strategies = ["least-waste", "most-pods", "random"];

    public ScaleUpOption? Choose(IReadOnlyList<ScaleUpOption> options)
    {
        if (options.Count == 0)
        {
            return null;
        }

        Func<ScaleUpOption, double> cost = strategy switch
        {
            "least-waste" => static o => o.Waste,
            "most-pods" => static o => -o.Pods.Count,
            _ => static _ => 0,
        };
        double least = options.Min(cost);
        ScaleUpOption[] best = [.. options.Where(o => cost(o) <= least)];
        return best[(int)random.NextBelow((ulong)best.Length)];
    }
}
