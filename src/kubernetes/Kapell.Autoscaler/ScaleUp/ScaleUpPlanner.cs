using Kapell.Autoscaler.Groups;
using Kapell.Machinery;
using Kapell.Scheduler;
using Kapell.Scheduler.Framework;

namespace Kapell.Autoscaler.ScaleUp;

/// <summary>Finds the node group whose new nodes would fit the unschedulable pods, using the scheduler's own filters.</summary>
/// <param name="nodesMax">The maximum number of nodes in all groups together; 0 for no limit.</param>
internal sealed class ScaleUpPlanner(PlacementTrial trial, Expander expander, int nodesMax)
{
    private const int NodesAtOnceMax = 1000;

    /// <param name="pods">The pods that the scheduler has marked Unschedulable.</param>
    public ScaleUpPlan Plan(IReadOnlyList<PodInfo> pods, IReadOnlyList<GroupState> groups, IReadOnlyList<KubeObject> daemonSets)
    {
        using PlacementTrial.Trial all = trial.Begin();
        foreach (GroupState group in groups.Where(static g => g.Template is not null))
        {
            for (int i = 0; i < group.Upcoming; i++)
            {
                AddNode(group, i, daemonSets);
            }
        }

        List<PodInfo> left = Unplaced(pods);
        if (left.Count == 0)
        {
            return new ScaleUpPlan(null, []);
        }

        Dictionary<string, List<string>> reasons = left.ToDictionary(static p => p.Uid, static _ => new List<string>());
        int room = nodesMax == 0 ? int.MaxValue : nodesMax - groups.Sum(static g => Math.Max(g.Target, g.Nodes.Count));
        List<ScaleUpOption> options = [];
        foreach (GroupState group in groups)
        {
            if (Skipped(group, room) is { } why)
            {
                left.ForEach(p => reasons[p.Uid].Add(why));
            }
            else if (Fill(group, Math.Min(room, group.Group.MaxSize - group.Target), left, daemonSets, reasons) is { } option)
            {
                options.Add(option);
            }
        }

        HashSet<string> helped = [.. options.SelectMany(static o => o.Pods).Select(static p => p.Uid)];
        return new ScaleUpPlan(expander.Choose(options),
            [.. left.Where(p => !helped.Contains(p.Uid)).Select(p => (p, Explain(reasons[p.Uid])))]);
    }

    private static string? Skipped(GroupState group, int room) =>
        group.Target >= group.Group.MaxSize ? "max node group size reached"
        : group.IsBackedOff ? "in backoff after failed scale-up"
        : group.Template is null ? "no node template available" : room <= 0 ? "max total nodes in cluster reached" : null;

    /// <summary>Returns the pods that fit neither on existing nor on upcoming nodes. The others need no scale-up.</summary>
    private List<PodInfo> Unplaced(IReadOnlyList<PodInfo> pods)
    {
        List<PodInfo> left = [];
        HashSet<string> hopeless = new(StringComparer.Ordinal);
        foreach (PodInfo pod in pods.OrderByDescending(static p => p.Priority))
        {
            // Pods of one controller are treated as equivalent: if one does not fit, the rest are not tried.
            string maker = Maker(pod);
            if (hopeless.Contains(maker) || trial.Place(pod) is null)
            {
                hopeless.Add(maker);
                left.Add(pod);
            }
        }

        return left;
    }

    /// <returns>Null if no pod fits on a new node of the group.</returns>
    private ScaleUpOption? Fill(GroupState group, int room, List<PodInfo> pods, IReadOnlyList<KubeObject> daemonSets,
        Dictionary<string, List<string>> reasons)
    {
        using PlacementTrial.Trial one = trial.Begin();
        List<string> used = [];
        string spare = AddNode(group, group.Upcoming, daemonSets);
        List<PodInfo> placed = [];
        Dictionary<string, IReadOnlyList<string>> refused = new(StringComparer.Ordinal);
        foreach (PodInfo pod in pods)
        {
            if (refused.TryGetValue(Maker(pod), out IReadOnlyList<string>? known))
            {
                reasons[pod.Uid].AddRange(known);
            }
            else if (trial.Place(pod, used) is not null)
            {
                placed.Add(pod);
            }
            else if (trial.Refusal(pod, spare) is { } why)
            {
                refused.Add(Maker(pod), why);
                reasons[pod.Uid].AddRange(why);
            }
            else if (used.Count < Math.Min(room, NodesAtOnceMax))
            {
                trial.Place(pod, [spare]);
                placed.Add(pod);
                used.Add(spare);
                spare = AddNode(group, group.Upcoming + used.Count, daemonSets);
            }
        }

        return placed.Count == 0 ? null : new ScaleUpOption(group, used.Count, placed, Waste(trial.Node(used[0])!, used.Count, placed));
    }

    private string AddNode(GroupState group, int number, IReadOnlyList<KubeObject> daemonSets)
    {
        KubeObject node = NodeTemplate.Copy(group.Template!, group.Id, number);
        trial.AddNode(node, DaemonPods.On(node.Name, daemonSets));
        return node.Name;
    }

    private static double Waste(NodeInfo node, int nodes, List<PodInfo> pods)
    {
        double Of(long each, long asked) => each == 0 ? 0 : 1 - (asked / ((double)each * nodes));
        return Of(node.Allocatable.MilliCpu, pods.Sum(static p => p.Requests.MilliCpu))
            + Of(node.Allocatable.Memory, pods.Sum(static p => p.Requests.Memory));
    }

    private static string Maker(PodInfo pod) =>
        pod.Object.Metadata.Items("ownerReferences").FirstOrDefault(static r => r.Bool("controller")).Text("uid") is { Length: > 0 } uid
            ? uid : pod.Uid;

    /// <summary>Formats each reason with the number of node groups that it rules out.</summary>
    private static string Explain(List<string> reasons) =>
        string.Join(", ", reasons.GroupBy(static r => r, StringComparer.Ordinal).Select(static g => $"{g.Count()} {g.Key}")
            .Order(StringComparer.Ordinal));
}
