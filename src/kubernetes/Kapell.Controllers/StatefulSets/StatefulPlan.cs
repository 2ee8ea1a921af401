using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.StatefulSets;

/// <summary>The action of a sync for one ordinal of a StatefulSet.</summary>
internal enum ReplicaAction
{
    Create,

    /// <summary>The pod has ended, and is deleted to be created again.</summary>
    Delete,

    /// <summary>The pod must become available or be removed. Only the claims of a pending pod are checked.</summary>
    Wait,

    /// <summary>The pod's identity, volumes and claim owners are checked.</summary>
    Repair,
}

/// <summary>The phases of one StatefulSet sync, in order. A phase runs only if no write of an earlier one has failed.</summary>
internal sealed record StatefulStep
{
    /// <summary>The ordinals that the sync reaches, lowest first.</summary>
    public List<(int Ordinal, KubeObject? Pod, ReplicaAction Action)> Replicas { get; } = [];

    /// <summary>The pods outside the ordinals, whose claims follow whenScaled. Empty while a replica blocks the scale-down.</summary>
    public List<KubeObject> Condemned { get; } = [];

    /// <summary>The condemned pods that are deleted now.</summary>
    public List<KubeObject> ScaledDown { get; } = [];

    /// <summary>The pods that a rolling update deletes.</summary>
    public List<KubeObject> Updated { get; } = [];
}

/// <summary>Plans the ordered creation, deletion and update of a StatefulSet's pods. Pure.</summary>
/// <remarks>Kubernetes: pkg/controller/statefulset/stateful_set_control.go</remarks>
internal static class StatefulPlan
{
    private const int BurstReplicas = 500;

    public static StatefulStep Next(KubeObject set, KubeObject update, IReadOnlyList<KubeObject> pods, DateTimeOffset now)
    {
        StatefulStep step = new();
        int start = StatefulPods.Start(set);
        long count = set.Spec.Long("replicas", 1);
        SortedDictionary<int, KubeObject?> replicas = [];
        List<KubeObject> condemned = [];
        foreach (KubeObject pod in pods)
        {
            int ordinal = StatefulPods.Ordinal(set, pod.Name);
            if (ordinal >= start && ordinal - start < count)
            {
                replicas[ordinal] = pod;
            }
            else if (ordinal >= 0)
            {
                condemned.Add(pod);
            }
        }

        // spec.replicas and a pod's ordinal can be two billion, so a sync covers only the existing pods, plus one burst of missing ones.
        int covered = replicas.Count + BurstReplicas;
        for (long ordinal = start; ordinal - start < count && ordinal <= int.MaxValue && replicas.Count < covered; ordinal++)
        {
            replicas.TryAdd((int)ordinal, null);
        }

        condemned.Sort((a, b) => StatefulPods.Ordinal(set, b.Name).CompareTo(StatefulPods.Ordinal(set, a.Name)));
        bool ordered = set.Spec.Text("podManagementPolicy") != "Parallel";
        bool blocked = Replicas(set, replicas, ordered, now, step);
        blocked = blocked || Condemned(set, condemned, ordered, now, step);
        if (!blocked && set.Spec.Get("updateStrategy").Text("type") != "OnDelete")
        {
            Update(set, replicas, update, now, step);
        }

        return step;
    }

    /// <summary>Returns the revision for a new pod: the current revision below the partition, otherwise the update revision.</summary>
    public static KubeObject RevisionFor(KubeObject set, KubeObject current, KubeObject update, int ordinal)
    {
        JsonElement strategy = set.Spec.Get("updateStrategy");
        if (strategy.Text("type") == "OnDelete")
        {
            return update;
        }

        long below = strategy.Has("rollingUpdate")
            ? strategy.Get("rollingUpdate").Long("partition")
            : set.Status.Long("currentReplicas");
        return ordinal - (long)StatefulPods.Start(set) < below ? current : update;
    }

    public static JsonObject Status(KubeObject set, string current, string update, IReadOnlyList<KubeObject> pods, DateTimeOffset now)
    {
        long replicas = 0, ready = 0, available = 0, atCurrent = 0, updated = 0;
        foreach (KubeObject pod in pods.Where(p => p.Phase().Length > 0))
        {
            replicas++;
            ready += pod.IsRunningAndReady() ? 1 : 0;
            available += pod.IsRunningAndReady() && pod.IsAvailable(set.Spec.Long("minReadySeconds"), now) ? 1 : 0;
            if (!pod.IsDeleting)
            {
                atCurrent += StatefulPods.RevisionOf(pod) == current ? 1 : 0;
                updated += StatefulPods.RevisionOf(pod) == update ? 1 : 0;
            }
        }

        string currentName = current;
        bool rolling = set.Spec.Get("updateStrategy").Text("type") != "OnDelete";
        if (rolling && updated == replicas && ready == replicas && replicas == set.Spec.Long("replicas", 1))
        {
            (atCurrent, currentName) = (updated, update);
        }

        JsonObject status = set.Status.Object();
        status.SetOrRemove("observedGeneration", set.Generation);
        status["replicas"] = replicas;
        status.SetOrRemove("readyReplicas", ready);
        status["availableReplicas"] = available;
        status.SetOrRemove("currentReplicas", atCurrent);
        status.SetOrRemove("updatedReplicas", updated);
        status.SetOrRemove("currentRevision", currentName);
        status.SetOrRemove("updateRevision", update);
        return status;
    }

    // Returns true if the sync must stop here: with OrderedReady, each pod must be available before the next is processed.
    private static bool Replicas(
        KubeObject set, SortedDictionary<int, KubeObject?> replicas, bool ordered, DateTimeOffset now, StatefulStep step)
    {
        foreach ((int ordinal, KubeObject? pod) in replicas)
        {
            ReplicaAction action = ActionFor(set, pod, ordered, now);
            step.Replicas.Add((ordinal, pod, action));
            if (ordered && action != ReplicaAction.Repair)
            {
                return true;
            }
        }

        return false;
    }

    private static ReplicaAction ActionFor(KubeObject set, KubeObject? pod, bool ordered, DateTimeOffset now)
    {
        if (pod is null)
        {
            return ReplicaAction.Create;
        }

        // Succeeded pods are recreated too, because a StatefulSet never completes.
        if (pod.IsFinished())
        {
            return pod.IsDeleting ? ReplicaAction.Wait : ReplicaAction.Delete;
        }

        return ordered && !IsAvailable(set, pod, now) ? ReplicaAction.Wait : ReplicaAction.Repair;
    }

    // With OrderedReady this runs only when all remaining pods are available. An unavailable condemned pod is deleted only if it is the
    // lowest unavailable one.
    private static bool Condemned(KubeObject set, List<KubeObject> condemned, bool ordered, DateTimeOffset now, StatefulStep step)
    {
        step.Condemned.AddRange(condemned);
        KubeObject? firstUnavailable = condemned.FindLast(p => !IsAvailable(set, p, now));
        foreach (KubeObject pod in condemned)
        {
            if (pod.IsDeleting)
            {
                if (ordered)
                {
                    return true;
                }

                continue;
            }

            if (ordered && !IsAvailable(set, pod, now) && pod != firstUnavailable)
            {
                return true;
            }

            step.ScaledDown.Add(pod);
            if (ordered)
            {
                return true;
            }
        }

        return false;
    }

    // Updates pods from the highest ordinal down to the partition, within maxUnavailable (default 1).
    private static void Update(
        KubeObject set, SortedDictionary<int, KubeObject?> replicas, KubeObject update, DateTimeOffset now, StatefulStep step)
    {
        JsonElement rolling = set.Spec.Get("updateStrategy", "rollingUpdate");
        long partition = Math.Max(0, rolling.Long("partition"));
        long max = Math.Max(1, IntOrPercent.Scale(rolling.Get("maxUnavailable"), set.Spec.Long("replicas", 1), roundUp: false, absent: 1));

        // Pods beyond this sync's range do not exist yet, so they are unavailable.
        long beyond = set.Spec.Long("replicas", 1) - replicas.Count;
        long left = max - beyond - replicas.Values.Count(p => p is null || !IsAvailable(set, p, now));
        long lowest = StatefulPods.Start(set) + partition;
        foreach ((_, KubeObject? replica) in replicas.Reverse().TakeWhile(r => r.Key >= lowest))
        {
            // An outdated pod that is unavailable is replaced at once: that costs no availability, and a broken revision could otherwise
            // never be rolled back. With OrderedReady, an unavailable pod ends the sync before this point.
            if (replica is { IsDeleting: false } pod && StatefulPods.RevisionOf(pod) != update.Name && !pod.IsFinished()
                && (!IsAvailable(set, pod, now) || left-- > 0))
            {
                step.Updated.Add(pod);
            }
        }
    }

    private static bool IsAvailable(KubeObject set, KubeObject pod, DateTimeOffset now) =>
        pod.IsHealthy() && pod.IsAvailable(set.Spec.Long("minReadySeconds"), now);
}
