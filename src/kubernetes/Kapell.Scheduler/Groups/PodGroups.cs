using Kapell.Machinery;
using Kapell.Scheduler.Cache;
using Kapell.Scheduler.Framework;
using Kapell.Scheduler.Queue;

namespace Kapell.Scheduler.Groups;

/// <summary>The decision for a dequeued pod of a PodGroup: wait, schedule it alone, or schedule it with its gang.</summary>
/// <param name="Obstacle">Why the pod must wait for its group; null if it need not.</param>
/// <param name="Gang">The pending pods, which are placed together; empty if the pod is scheduled alone.</param>
/// <param name="Needed">How many of <paramref name="Gang"/> must fit.</param>
internal sealed record GroupTurn(string? Obstacle, IReadOnlyList<PodInfo> Gang, int Needed);

/// <summary>Applies the policies of PodGroups to their pods, and keeps the groups' conditions current. Not thread-safe.</summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/gangscheduling (KEP-4671)</remarks>
/// <param name="isOwn">True if a pod's scheduler name belongs to a profile with gang scheduling.</param>
internal sealed class PodGroups(OptionalInformer groups, SchedulerCache cache, SchedulingQueue queue, GroupStatusWriter status,
    Func<PodInfo, bool> isOwn)
{
    private readonly GroupMembers _members = new();

    public void PodSeen(ObjectKey key, PodInfo pod, DateTimeOffset now)
    {
        if (pod.IsTerminal || (pod.Object.IsDeleting && pod.NodeName.Length == 0))
        {
            PodGone(key, pod.Uid, now);
            return;
        }

        _members.Set(key, pod);
        if (pod.NodeName.Length > 0 && groups.Get(key) is { } group && !GroupStatusWriter.WasScheduled(group))
        {
            GroupSeen(key, now);
        }
    }

    public void PodGone(ObjectKey key, string uid, DateTimeOffset now)
    {
        _members.Remove(key, uid);
        RetryMembers(key, now); // the pod's different schedulerName or priority may have blocked the group
    }

    /// <summary>Retries the pods of a new or changed group, and marks the group as scheduled once enough of them are bound.</summary>
    public void GroupSeen(ObjectKey key, DateTimeOffset now)
    {
        RetryMembers(key, now);
        if (groups.Get(key) is { } group && _members.Of(key).Count(p => p.NodeName.Length > 0 && isOwn(p)) >= MinCount(group))
        {
            status.Scheduled(group);
        }
    }

    /// <summary>Decides how a pod that the queue has just returned is scheduled.</summary>
    public GroupTurn TurnOf(ObjectKey key, PodInfo pod)
    {
        if (groups.Get(key) is not { } group)
        {
            return Waits(groups.IsServed ? $"waiting for pod group \"{key.Name}\" to be created"
                : "the API server does not serve PodGroups; start it with --runtime-config=scheduling.k8s.io/v1beta1=true");
        }

        PodInfo[] members = [.. _members.Of(key).Where(static p => !p.Object.IsDeleting)];
        long priority = group.Spec.Long("priority", pod.Priority);
        if (Array.Exists(members, p => p.SchedulerName != pod.SchedulerName || p.Priority != priority))
        {
            return Waits($"all pods of pod group \"{key.Name}\" must have one schedulerName and the priority of the group");
        }

        long needed = MinCount(group) - members.Count(p => cache.Contains(p.Uid));
        if (needed <= 1)
        {
            return new GroupTurn(null, [], 0); // this pod alone completes the gang
        }

        PodInfo[] pending = [.. members.Where(p => p.Uid == pod.Uid || (queue.IsWaiting(p.Uid) && !cache.Contains(p.Uid)))];
        return pending.Length < needed ? Waits($"waiting for pod group \"{key.Name}\" to have its minCount of {MinCount(group)} pods")
            : new GroupTurn(null, [.. pending.OrderBy(static p => p.Key.Name, StringComparer.Ordinal)], (int)needed);
    }

    /// <summary>Records in the group's status why one of its pods cannot be scheduled, unless enough of them have a node.</summary>
    public void Refused(ObjectKey key, string why)
    {
        if (groups.Get(key) is { } group && _members.Of(key).Count(p => cache.Contains(p.Uid)) < MinCount(group))
        {
            status.Unschedulable(group, why);
        }
    }

    /// <summary>Adds to a plan's victims all other pods of their groups whose disruptionMode is all, and marks those groups.</summary>
    public PreemptionPlan WithWholeGroups(PreemptionPlan plan)
    {
        List<PodInfo> victims = [.. plan.Victims];
        foreach (ObjectKey key in plan.Victims.Select(static v => v.Group).OfType<ObjectKey>().Distinct())
        {
            if (groups.Get(key) is { } group && group.Spec.Get("disruptionMode").Has("all"))
            {
                status.Preempted(group);
                victims.AddRange(_members.Of(key).Select(p => cache.Find(p.Uid)).OfType<PodInfo>());
            }
        }

        return plan with { Victims = [.. victims.DistinctBy(static v => v.Uid)] };
    }

    private static GroupTurn Waits(string why) => new(why, [], 0);

    /// <summary>Returns the number of pods that must have a node at once: 1 with the basic policy.</summary>
    private static long MinCount(KubeObject group) => group.Spec.Get("schedulingPolicy", "gang").Long("minCount", 1);

    private void RetryMembers(ObjectKey key, DateTimeOffset now)
    {
        foreach (PodInfo pod in _members.Of(key))
        {
            queue.Retry(pod.Uid, now);
        }
    }
}
