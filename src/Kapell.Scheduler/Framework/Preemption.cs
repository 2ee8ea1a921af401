using Kapell.Machinery;

namespace Kapell.Scheduler.Framework;

/// <summary>The pods that must go from a node so that a more important one can come.</summary>
public sealed record PreemptionPlan(string NodeName, IReadOnlyList<PodInfo> Victims)
{
    /// <summary>Less important pods that had been promised the same room.</summary>
    public IReadOnlyList<PodInfo> Displaced { get; init; } = [];
}

/// <summary>
/// Finds a node where less important pods make room, and as few and as unimportant ones as possible (upstream: framework/preemption). Pure.
/// </summary>
/// <param name="Percentage">Of a hundred nodes, so many are looked at before the best is taken ...</param>
/// <param name="NodesMin">... and at least so many.</param>
public sealed record Preemption(int Percentage = 10, int NodesMin = 100)
{
    /// <param name="pod">The pod that fits nowhere.</param>
    /// <param name="nodes">Those where it may help that others go.</param>
    /// <param name="judge">Whether the pod fits on a node if that held other pods: first the node as it is, then as it would be.</param>
    /// <param name="budgets">PodDisruptionBudgets: their pods are spared while others will do.</param>
    /// <returns>Null when no end of other pods helps.</returns>
    public PreemptionPlan? Find(PodInfo pod, IReadOnlyCollection<NodeInfo> nodes, Func<NodeInfo, NodeInfo, FilterResult> judge,
        IReadOnlyList<KubeObject> budgets)
    {
        int enough = Math.Max(NodesMin, (int)((long)nodes.Count * Percentage / 100));
        List<(PreemptionPlan Plan, int Broken)> plans = [];
        foreach (NodeInfo node in nodes.Where(n => n.Node is not null && n.Pods.Any(p => p.Priority < pod.Priority)))
        {
            if (On(pod, node, trial => judge(node, trial), budgets) is { } plan)
            {
                plans.Add(plan);
                if (plans.Count >= enough)
                {
                    break;
                }
            }
        }

        // Fewest broken budgets, then the least important victims, then the fewest, then those that run for the shortest time.
        return plans.OrderBy(static p => p.Broken).ThenBy(static p => p.Plan.Victims.Max(static v => v.Priority))
            .ThenBy(static p => p.Plan.Victims.Sum(static v => v.Priority - int.MinValue)) // no victim lowers the sum
            .ThenBy(static p => p.Plan.Victims.Count)
            .ThenByDescending(static p => p.Plan.Victims.Min(static v => Started(v)), StringComparer.Ordinal)
            .Select(static p => p.Plan).FirstOrDefault();
    }

    /// <summary>A pod that has been promised a node where others are still leaving must not send away more.</summary>
    public static bool MayPreempt(PodInfo pod, IEnumerable<NodeInfo> nodes)
    {
        string promised = pod.NominatedNode;
        return pod.Object.Spec.Text("preemptionPolicy") != "Never"
            && (promised.Length == 0
                || !nodes.Any(n => n.Name == promised && n.Pods.Any(p => p.Priority < pod.Priority && p.Object.IsDeleting)));
    }

    private static (PreemptionPlan, int)? On(PodInfo pod, NodeInfo node, Func<NodeInfo, FilterResult> judge,
        IReadOnlyList<KubeObject> budgets)
    {
        NodeInfo trial = node.Copy();
        PodInfo[] lesser = [.. node.Pods.Where(p => p.Priority < pod.Priority)];
        foreach (PodInfo other in lesser)
        {
            trial.Remove(other.Uid);
        }

        if (!judge(trial).IsFit)
        {
            return null;
        }

        // Everybody who can stay comes back: first those whose budget says that none may go, then the important and the old.
        HashSet<string> spared = Protected(lesser, budgets);
        List<PodInfo> victims = [];
        foreach (PodInfo other in lesser.OrderByDescending(p => spared.Contains(p.Uid)).ThenByDescending(static p => p.Priority)
            .ThenBy(static p => Started(p), StringComparer.Ordinal))
        {
            trial.Add(other);
            if (!judge(trial).IsFit)
            {
                trial.Remove(other.Uid);
                victims.Add(other);
            }
        }

        return victims.Count == 0 ? null : (new PreemptionPlan(node.Name, victims), victims.Count(v => spared.Contains(v.Uid)));
    }

    private static HashSet<string> Protected(PodInfo[] pods, IReadOnlyList<KubeObject> budgets)
    {
        Dictionary<KubeObject, long> left = budgets.ToDictionary(static b => b, static b => b.Status.Long("disruptionsAllowed"));
        HashSet<string> found = [];
        foreach (PodInfo pod in pods.OrderByDescending(static p => p.Priority))
        {
            foreach (KubeObject budget in budgets.Where(
                b => b.Namespace == pod.Object.Namespace && PodSelectors.Read(b.Spec.Get("selector")).Matches(pod.Object.Labels)))
            {
                if (--left[budget] < 0)
                {
                    found.Add(pod.Uid);
                }
            }
        }

        return found;
    }

    private static string Started(PodInfo pod) => pod.Object.Status.Text("startTime") is { Length: > 0 } time ? time : "9";
}
