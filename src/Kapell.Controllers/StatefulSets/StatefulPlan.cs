using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.StatefulSets;

/// <summary>The actions of one StatefulSet sync: pods to create (by ordinal), delete or relabel, and claims to check.</summary>
internal sealed record StatefulStep
{
    public List<int> Create { get; } = [];

    public List<KubeObject> Delete { get; } = [];

    public List<(KubeObject Pod, int Ordinal)> Repair { get; } = [];

    /// <summary>The ordinals of pending pods, whose claims may be missing.</summary>
    public List<int> Pending { get; } = [];

    /// <summary>The pods in <see cref="Delete"/> that a rolling update replaces.</summary>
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
        // spec.replicas can be two billion, so a sync covers only the ordinals up to the highest existing pod, plus one burst.
        long highest = pods.Select(p => (long)StatefulPods.Ordinal(set, p.Name)).Where(o => o - start < count).DefaultIfEmpty(-1).Max();
        KubeObject?[] replicas = new KubeObject?[Math.Min(count, Math.Max(0, highest + 1 - start) + BurstReplicas)];
        List<KubeObject> condemned = [];
        foreach (KubeObject pod in pods)
        {
            int ordinal = StatefulPods.Ordinal(set, pod.Name);
            if (ordinal >= start && ordinal - start < count)
            {
                replicas[ordinal - start] = pod;
            }
            else if (ordinal >= 0)
            {
                condemned.Add(pod);
            }
        }

        condemned.Sort((a, b) => StatefulPods.Ordinal(set, b.Name).CompareTo(StatefulPods.Ordinal(set, a.Name)));
        if (set.IsDeleting)
        {
            return step;
        }

        bool ordered = set.Spec.Text("podManagementPolicy") != "Parallel";
        bool blocked = Replicas(set, replicas, start, ordered, now, step);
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

    public static JsonObject Status(
        KubeObject set, KubeObject current, KubeObject update, IReadOnlyList<KubeObject> pods, StatefulStep step, DateTimeOffset now)
    {
        long replicas = 0, ready = 0, available = 0, atCurrent = 0, updated = 0;
        foreach (KubeObject pod in pods.Where(p => p.Phase().Length > 0))
        {
            replicas++;
            ready += pod.IsRunningAndReady() ? 1 : 0;
            available += pod.IsRunningAndReady() && pod.IsAvailable(set.Spec.Long("minReadySeconds"), now) ? 1 : 0;
            if (!pod.IsDeleting)
            {
                atCurrent += StatefulPods.RevisionOf(pod) == current.Name ? 1 : 0;
                updated += StatefulPods.RevisionOf(pod) == update.Name ? 1 : 0;
            }
        }

        atCurrent -= step.Updated.Count(p => StatefulPods.RevisionOf(p) == current.Name);
        string currentName = current.Name;
        bool rolling = set.Spec.Get("updateStrategy").Text("type") != "OnDelete";
        if (rolling && updated == replicas && ready == replicas && replicas == set.Spec.Long("replicas", 1) && step.Updated.Count == 0)
        {
            (atCurrent, currentName) = (updated, update.Name);
        }

        JsonObject status = set.Status.Object();
        status.SetOrRemove("observedGeneration", set.Generation);
        status["replicas"] = replicas;
        status.SetOrRemove("readyReplicas", ready);
        status["availableReplicas"] = available;
        status.SetOrRemove("currentReplicas", atCurrent);
        status.SetOrRemove("updatedReplicas", updated);
        status["currentRevision"] = currentName;
        status["updateRevision"] = update.Name;
        return status;
    }

    // Returns true if the sync must stop here: with OrderedReady, each pod must be available before the next is processed.
    private static bool Replicas(KubeObject set, KubeObject?[] replicas, int start, bool ordered, DateTimeOffset now, StatefulStep step)
    {
        for (int i = 0; i < replicas.Length; i++)
        {
            bool stop = Replica(set, replicas[i], start + i, ordered, now, step);
            if (stop && ordered)
            {
                return true;
            }
        }

        return false;
    }

    private static bool Replica(KubeObject set, KubeObject? pod, int ordinal, bool ordered, DateTimeOffset now, StatefulStep step)
    {
        if (pod is null)
        {
            step.Create.Add(ordinal);
            return true;
        }

        // Succeeded pods are recreated too, because a StatefulSet never completes.
        if (pod.IsFinished())
        {
            if (!pod.IsDeleting)
            {
                step.Delete.Add(pod);
            }

            return true;
        }

        if (pod.Phase() == "Pending")
        {
            step.Pending.Add(ordinal);
        }

        if (ordered && (pod.IsDeleting || !IsAvailable(set, pod, now)))
        {
            return true;
        }

        if (!StatefulPods.Matches(set, pod, ordinal))
        {
            step.Repair.Add((pod, ordinal));
        }

        return false;
    }

    // With OrderedReady this runs only when all remaining pods are available. An unavailable condemned pod is deleted only if it is the
    // lowest unavailable one.
    private static bool Condemned(KubeObject set, List<KubeObject> condemned, bool ordered, DateTimeOffset now, StatefulStep step)
    {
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

            step.Delete.Add(pod);
            if (ordered)
            {
                return true;
            }
        }

        return false;
    }

    // Updates pods from the highest ordinal down to the partition, within maxUnavailable (default 1).
    private static void Update(KubeObject set, KubeObject?[] replicas, KubeObject update, DateTimeOffset now, StatefulStep step)
    {
        JsonElement rolling = set.Spec.Get("updateStrategy", "rollingUpdate");
        long partition = Math.Max(0, rolling.Long("partition"));
        long max = Math.Max(1, IntOrPercent.Scale(rolling.Get("maxUnavailable"), set.Spec.Long("replicas", 1), roundUp: false, absent: 1));

        // Pods beyond this sync's range do not exist yet, so they are unavailable.
        long beyond = set.Spec.Long("replicas", 1) - replicas.Length;
        long left = max - beyond - replicas.Count(p => p is null || !IsAvailable(set, p, now));
        for (int i = replicas.Length - 1; i >= partition; i--)
        {
            // An outdated pod that is unavailable is replaced at once: that costs no availability, and a broken revision could otherwise
            // never be rolled back. With OrderedReady, an unavailable pod ends the sync before this point.
            if (replicas[i] is { IsDeleting: false } pod && StatefulPods.RevisionOf(pod) != update.Name && !pod.IsFinished()
                && (!IsAvailable(set, pod, now) || left-- > 0))
            {
                step.Delete.Add(pod);
                step.Updated.Add(pod);
            }
        }
    }

    private static bool IsAvailable(KubeObject set, KubeObject pod, DateTimeOffset now) =>
        pod.IsHealthy() && pod.IsAvailable(set.Spec.Long("minReadySeconds"), now);
}
