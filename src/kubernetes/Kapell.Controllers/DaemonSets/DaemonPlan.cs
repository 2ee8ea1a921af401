using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.DaemonSets;

/// <summary>The pods that one sync of a DaemonSet creates and deletes.</summary>
internal sealed record DaemonChanges(IReadOnlyList<string> CreateOn, IReadOnlyList<KubeObject> Delete)
{
    public bool IsEmpty => CreateOn.Count == 0 && Delete.Count == 0;
}

/// <summary>Computes a DaemonSet's pod changes and status from its nodes and pods. Pure.</summary>
/// <remarks>Kubernetes: pkg/controller/daemon/daemon_controller.go, update.go</remarks>
internal static class DaemonPlan
{
    /// <param name="mayReplace">Returns true if a pod that has ended may be deleted now.</param>
    public static DaemonChanges Changes(
        KubeObject set, IReadOnlyList<KubeObject> nodes, IReadOnlyList<KubeObject> pods, DaemonRevision revision, DateTimeOffset now,
        Func<KubeObject, bool> mayReplace)
    {
        ILookup<string, KubeObject> byNode = ByNode(pods);
        bool surge = MaxSurge(set, 1) > 0;
        List<string> create = [];
        List<KubeObject> delete = [];
        foreach (KubeObject node in nodes)
        {
            (bool shouldRun, bool mayStay) = DaemonPods.Fits(set, node);
            KubeObject[] here = [.. byNode[node.Name]];
            if (!mayStay)
            {
                delete.AddRange(here.Where(p => !p.IsDeleting));
                continue;
            }

            delete.AddRange(here.Where(p => p.IsFinished() && !p.IsDeleting && mayReplace(p)));
            KubeObject[] running = [.. here.Where(p => p.IsActive())];
            delete.AddRange(surge ? SurplusWithSurge(set, running, revision.Hash, now) : running.Skip(1));
            // A terminating pod still holds its host ports and names, so without surge its replacement waits until it is removed.
            if (shouldRun && (surge ? running : here).Length == 0)
            {
                create.Add(node.Name);
            }
        }

        // Delete unscheduled pods whose target node no longer exists.
        // Kubernetes: pkg/controller/daemon/daemon_controller.go getUnscheduledPodsWithoutNode
        HashSet<string> names = [.. nodes.Select(n => n.Name)];
        IEnumerable<KubeObject> stranded = byNode.Where(here => !names.Contains(here.Key)).SelectMany(here => here);
        delete.AddRange(stranded.Where(p => p.NodeName().Length == 0 && !p.IsDeleting));
        return new DaemonChanges(create, delete);
    }

    /// <summary>
    /// Computes the next step of a rolling update. Without surge, unavailable old pods are deleted at once and available ones within
    /// maxUnavailable. With surge, new pods are created within maxSurge, and an old pod is deleted once its replacement is available.
    /// </summary>
    public static DaemonChanges Roll(KubeObject set, IReadOnlyList<KubeObject> nodes, IReadOnlyList<KubeObject> pods,
        DaemonRevision revision, DateTimeOffset now)
    {
        if (set.Spec.Get("updateStrategy").Text("type") == "OnDelete")
        {
            return new DaemonChanges([], []);
        }

        // The update also covers the pods that only stay on a node, for example after a NoSchedule taint.
        HashSet<string> wanted = [.. nodes.Where(n => DaemonPods.Fits(set, n).ShouldRun).Select(n => n.Name)];
        ILookup<string, KubeObject> byNode = ByNode(pods);
        NodePods[] all = [.. wanted.Union(byNode.Select(here => here.Key)).Order(StringComparer.Ordinal).Select(node => new NodePods(
            node,
            Old: [.. byNode[node].Where(p => !p.IsDeleting && !revision.IsCurrent(p))],
            New: [.. byNode[node].Where(p => !p.IsDeleting && revision.IsCurrent(p))]))];
        long surge = MaxSurge(set, wanted.Count);
        return surge > 0 ? RollWithSurge(set, all, wanted, now, surge) : RollWithout(set, all, wanted.Count, now);
    }

    public static JsonObject Status(KubeObject set, IReadOnlyList<KubeObject> nodes, IReadOnlyList<KubeObject> pods,
        DaemonRevision revision, DateTimeOffset now)
    {
        ILookup<string, KubeObject> byNode = ByNode(pods);
        long minReady = set.Spec.Long("minReadySeconds");
        long desired = 0, current = 0, misplaced = 0, ready = 0, available = 0, updated = 0;
        foreach (KubeObject node in nodes)
        {
            bool shouldRun = DaemonPods.Fits(set, node).ShouldRun;
            KubeObject? pod = byNode[node.Name].FirstOrDefault();
            if (!shouldRun)
            {
                misplaced += pod is null ? 0 : 1;
                continue;
            }

            desired++;
            if (pod is null)
            {
                continue;
            }

            current++;
            ready += pod.IsReady() ? 1 : 0;
            available += pod.IsAvailable(minReady, now) ? 1 : 0;
            updated += revision.IsCurrent(pod) ? 1 : 0;
        }

        JsonObject status = set.Status.Object();
        status["desiredNumberScheduled"] = desired;
        status["currentNumberScheduled"] = current;
        status["numberMisscheduled"] = misplaced;
        status["numberReady"] = ready;
        status.SetOrRemove("numberAvailable", available);
        status.SetOrRemove("numberUnavailable", desired - available);
        status.SetOrRemove("updatedNumberScheduled", updated);
        return status;
    }

    /// <summary>Groups pods by node: bound pods first, then the oldest. A pod that has ended and is being deleted is left out.</summary>
    private static ILookup<string, KubeObject> ByNode(IEnumerable<KubeObject> pods) => pods
        .Where(p => !(p.IsDeleting && p.IsFinished()) && DaemonPods.TargetNode(p).Length > 0)
        .OrderBy(p => p.NodeName().Length == 0).ThenBy(p => p.Created()).ThenBy(p => p.Name, StringComparer.Ordinal)
        .ToLookup(DaemonPods.TargetNode, StringComparer.Ordinal);

    private static DaemonChanges RollWithout(KubeObject set, NodePods[] nodes, int wanted, DateTimeOffset now)
    {
        long max = IntOrPercent.Scale(Rolling(set).Get("maxUnavailable"), wanted, roundUp: true, absent: 1);
        long minReady = set.Spec.Long("minReadySeconds");
        long unavailable = 0;
        List<KubeObject> broken = [], candidates = [];
        foreach (NodePods node in nodes)
        {
            KubeObject[] here = [.. node.Old, .. node.New];
            bool available = here is [{ } only] && only.IsAvailable(minReady, now);
            unavailable += available ? 0 : 1;
            if (node is { Old: [{ } old], New: [] })
            {
                (available ? candidates : broken).Add(old);
            }
        }

        return new DaemonChanges([], [.. broken, .. candidates.Take((int)Math.Max(0, max - unavailable))]);
    }

    private static DaemonChanges RollWithSurge(KubeObject set, NodePods[] nodes, HashSet<string> wanted, DateTimeOffset now, long max)
    {
        long minReady = set.Spec.Long("minReadySeconds");
        int surging = 0, availableNodes = 0;
        List<string> atOnce = [], candidates = [];
        List<KubeObject> delete = [], unwanted = [];
        foreach (NodePods node in nodes)
        {
            if (node.Old.Length > 1 || node.New.Length > 1)
            {
                surging++;
                continue;
            }

            bool available = node.Old.Concat(node.New).FirstOrDefault()?.IsAvailable(minReady, now) == true;
            availableNodes += available ? 1 : 0;
            switch (node)
            {
                case { Old: [_], New: [] } when wanted.Contains(node.Name):
                    (available ? candidates : atOnce).Add(node.Name);
                    break;
                case { Old: [{ } old], New: [] }:
                    (available ? unwanted : delete).Add(old);
                    break;
                case { Old: [{ } old], New: [{ } fresh] } when fresh.IsAvailable(minReady, now):
                    delete.Add(old);
                    break;
                case { Old: [_], New: [_] }:
                    surging++;
                    break;
            }
        }

        // An available pod that gets no replacement is deleted only while more pods are available than desired.
        delete.AddRange(unwanted.Take(availableNodes - wanted.Count));
        return new DaemonChanges([.. atOnce, .. candidates.Take((int)Math.Max(0, max - surging))], delete);
    }

    // With surge a node may run one old and one new pod. Further pods are deleted, and so is the old one if it is unready or the new one is
    // available.
    private static List<KubeObject> SurplusWithSurge(KubeObject set, KubeObject[] running, string hash, DateTimeOffset now)
    {
        long minReady = set.Spec.Long("minReadySeconds");
        KubeObject? fresh = Array.Find(running, p => p.Labels.GetValueOrDefault(DaemonPods.HashLabel) == hash);
        KubeObject? old = Array.Find(running, p => p.Labels.GetValueOrDefault(DaemonPods.HashLabel) != hash);
        List<KubeObject> delete = [.. running.Where(p => p != fresh && p != old)];
        if (fresh is not null && old is not null && (!old.IsReady() || fresh.IsAvailable(minReady, now)))
        {
            delete.Add(old);
        }

        return delete;
    }

    private static JsonElement Rolling(KubeObject set) => set.Spec.Get("updateStrategy", "rollingUpdate");

    private static long MaxSurge(KubeObject set, int wanted) =>
        set.Spec.Get("updateStrategy").Text("type") == "OnDelete" ? 0
            : IntOrPercent.Scale(Rolling(set).Get("maxSurge"), wanted, roundUp: true, absent: 0);

    /// <summary>The outdated and the current pods of one node, without terminating ones.</summary>
    private sealed record NodePods(string Name, KubeObject[] Old, KubeObject[] New);
}
