using System.Globalization;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.ReplicaSets;

/// <summary>Ranks pods for deletion when a controller scales down. Pure.</summary>
/// <remarks>Kubernetes: pkg/controller/controller_utils.go ActivePodsWithRanks</remarks>
internal static class PodRanking
{
    private const string DeletionCost = "controller.kubernetes.io/pod-deletion-cost";

    /// <param name="related">The pods of all ReplicaSets with the same owner. Pods on nodes with more of them are deleted first.</param>
    public static List<KubeObject> ToDelete(IReadOnlyList<KubeObject> pods, IReadOnlyList<KubeObject> related, int count)
    {
        if (count >= pods.Count)
        {
            return [.. pods];
        }

        Dictionary<string, int> perNode = related.Where(p => p.IsActive()).GroupBy(p => p.NodeName()).ToDictionary(g => g.Key,
            g => g.Count(), StringComparer.Ordinal);
        IOrderedEnumerable<KubeObject> ranked = ByProgress(pods).ThenBy(Cost)
            .ThenByDescending(p => perNode.GetValueOrDefault(p.NodeName()));
        return [.. ThenByAge(ranked).ThenBy(p => p.Name, StringComparer.Ordinal).Take(count)];
    }

    /// <summary>Orders a Job's pods for deletion, without deletion costs and crowded nodes. Equal pods keep their order.</summary>
    /// <remarks>Kubernetes: pkg/controller/controller_utils.go ActivePods</remarks>
    public static IEnumerable<KubeObject> ForJob(IEnumerable<KubeObject> pods) => ThenByAge(ByProgress(pods));

    private static IOrderedEnumerable<KubeObject> ByProgress(IEnumerable<KubeObject> pods) => pods
        .OrderBy(p => p.NodeName().Length > 0)
        .ThenBy(p => p.Phase() switch { "Unknown" => 1, "Running" => 2, _ => 0 })
        .ThenBy(p => p.IsReady());

    private static IOrderedEnumerable<KubeObject> ThenByAge(IOrderedEnumerable<KubeObject> pods) => pods
        .ThenByDescending(p => p.IsReady() ? Age(p.ReadySince()) : 0)
        .ThenByDescending(p => p.MaxRestarts())
        .ThenByDescending(p => p.SidecarStatuses().Select(c => c.Long("restartCount")).DefaultIfEmpty(0).Max())
        .ThenByDescending(p => Age(p.Created()));

    // Younger pods get larger values. Upstream compares ages on a logarithmic scale and breaks ties at random; the exact comparison here
    // yields one of the orders that upstream allows. A missing time counts as the youngest.
    private static long Age(DateTimeOffset t) => t == DateTimeOffset.MinValue ? long.MaxValue : t.UtcTicks;

    private static int Cost(KubeObject pod) =>
        pod.Annotations.TryGetValue(DeletionCost, out string? text)
            && int.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out int cost)
            ? cost : 0;
}
