using System.Text.Json;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Scheduler.Framework;

/// <summary>The node chosen by preemption, and the victims that must be deleted from it.</summary>
public sealed record PreemptionPlan(string NodeName, IReadOnlyList<PodInfo> Victims)
{
    /// <summary>Lower-priority pods that were nominated for the same node and lose their nomination.</summary>
    public IReadOnlyList<PodInfo> Displaced { get; init; } = [];
}

/// <summary>Finds the node where deleting lower-priority pods makes a pod fit at the least cost. Has no side effects.</summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/preemption</remarks>
/// <param name="Percentage">The number of candidate nodes to collect before choosing, as a percentage of the nodes.</param>
/// <param name="NodesMin">The minimum number of candidate nodes to collect.</param>
public sealed record Preemption(int Percentage = 10, int NodesMin = 100)
{
    /// <summary>Selects a node and the victims on it.</summary>
    /// <param name="pod">The unschedulable pod.</param>
    /// <param name="nodes">The nodes where preemption might help.</param>
    /// <param name="judge">Runs the filters, given the actual node and a copy with a modified set of pods.</param>
    /// <param name="budgets">The PodDisruptionBudgets, which are violated only as a last resort.</param>
    /// <returns>Null if preemption cannot make the pod fit.</returns>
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
                if (plans.Count >= enough && plans.Exists(static p => p.Broken == 0))
                {
                    break;
                }
            }
        }

        // Prefer the fewest budget violations, then the lowest victim priorities, then the fewest victims, then the latest start time.
        return plans.OrderBy(static p => p.Broken).ThenBy(static p => p.Plan.Victims.Max(static v => v.Priority))
            .ThenBy(static p => p.Plan.Victims.Sum(static v => v.Priority - int.MinValue)) // the offset keeps every summand non-negative
            .ThenBy(static p => p.Plan.Victims.Count)
            .ThenByDescending(static p => Started(ByImportance(p.Plan.Victims).First()), StringComparer.Ordinal)
            .Select(static p => p.Plan).FirstOrDefault();
    }

    /// <summary>False if the pod's preemptionPolicy is Never, or preempted pods are still terminating on its nominated node.</summary>
    public static bool MayPreempt(PodInfo pod, IEnumerable<NodeInfo> nodes)
    {
        string promised = pod.NominatedNode;
        return pod.Object.Spec.Text("preemptionPolicy") != "Never"
            && (promised.Length == 0
                || !nodes.Any(n => n.Name == promised && n.Pods.Any(p => p.Priority < pod.Priority && IsPreempted(p.Object))));
    }

    private static bool IsPreempted(KubeObject pod) =>
        pod.IsDeleting && pod.Condition("DisruptionTarget").Text("reason") == "PreemptionByScheduler";

    private static IEnumerable<PodInfo> ByImportance(IEnumerable<PodInfo> pods) =>
        pods.OrderByDescending(static p => p.Priority).ThenBy(Started, StringComparer.Ordinal);

    private static (PreemptionPlan, int)? On(PodInfo pod, NodeInfo node, Func<NodeInfo, FilterResult> judge,
        IReadOnlyList<KubeObject> budgets)
    {
        NodeInfo trial = node.Copy();
        PodInfo[] lesser = [.. ByImportance(node.Pods.Where(p => p.Priority < pod.Priority))];
        foreach (PodInfo other in lesser)
        {
            trial.Remove(other.Uid);
        }

        if (!judge(trial).IsFit)
        {
            return null;
        }

        // Reprieve as many victims as possible: first those protected by a disruption budget, then by priority, then the oldest.
        HashSet<string> spared = Protected(lesser, budgets);
        List<PodInfo> victims = [];
        foreach (PodInfo other in lesser.OrderByDescending(p => spared.Contains(p.Uid)))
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
        foreach (PodInfo pod in pods)
        {
            foreach (KubeObject budget in budgets.Where(b => Counts(b, pod.Object)))
            {
                if (--left[budget] < 0)
                {
                    found.Add(pod.Uid);
                }
            }
        }

        return found;
    }

    /// <summary>Unlike evictions, preemption ignores empty selectors. A pod whose eviction was granted is already subtracted.</summary>
    private static bool Counts(KubeObject budget, KubeObject pod)
    {
        JsonElement selector = budget.Spec.Get("selector");
        return budget.Namespace == pod.Namespace && pod.Labels.Count > 0
            && (selector.TextMap("matchLabels").Count > 0 || selector.Items("matchExpressions").Any())
            && PodSelectors.Read(selector).Matches(pod.Labels) && !budget.Status.Get("disruptedPods").Has(pod.Name);
    }

    private static string Started(PodInfo pod) => pod.Object.Status.Text("startTime") is { Length: > 0 } time ? time : "9";
}
