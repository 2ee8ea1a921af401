using Kapell.Client;
using Kapell.Machinery;
using Kapell.Scheduler.Cache;
using Kapell.Scheduler.Extenders;
using Kapell.Scheduler.Framework;
using Kapell.Scheduler.Groups;
using Kapell.Scheduler.Queue;

namespace Kapell.Scheduler;

/// <summary>Chooses a node for one pod or gang, or else plans a preemption, and hands the result to the binding cycle.</summary>
internal sealed class SchedulingCycle(
    PluginSources sources, Promises promises, SchedulingQueue queue, ExtenderSet extenders, SchedulerInbox inbox,
    SchedulerEventHandlers events, BindingCycle bindings)
{
    private readonly SchedulerCache _cache = sources.Cache;

    private DateTimeOffset Now => sources.Time.GetSteadyNow();

    /// <summary>
    /// Runs one scheduling cycle. The caller holds a slot of <see cref="BindingCycle.Slots"/>, which the binding or status update
    /// releases when it completes.
    /// </summary>
    public async Task PlaceAsync(PodProfile profile, PodInfo pod, CancellationToken stopping)
    {
        Placement placement;
        long began = sources.Time.GetTimestamp();
        Action<string> tried = Attempt(pod, began);
        if (pod.Group is { } group && profile.KeepsGangs)
        {
            GroupTurn turn = events.Groups!.TurnOf(group, pod);
            if (turn.Obstacle is { } why)
            {
                tried("unschedulable");
                events.Withdraw(pod.Uid);
                events.Groups.Refused(group, why);
                queue.PutBack(pod.Uid, retry: false, Now, GroupHint.Only);
                inbox.Start(bindings.RefuseAsync(profile, pod, why, null, stopping));
                return;
            }

            if (turn.Gang.Count > 0)
            {
                await PlaceGangAsync(profile, group, turn, began, stopping);
                bindings.Slots.Release(); // each pod of the gang has acquired its own binding slot
                return;
            }
        }

        Candidates candidates = profile.Algorithm.Find(pod, _cache.Nodes);
        bool onlyFilters = candidates.Fitting.Count == 0; // extenders have no queueing hints
        try
        {
            await extenders.FilterAsync(pod, candidates, stopping);
            placement = profile.Algorithm.Choose(pod, candidates, await extenders.PrioritizeAsync(pod, candidates.Fitting, stopping));
        }
        catch (ExtenderException e)
        {
            tried("error");
            queue.PutBack(pod.Uid, retry: true, Now);
            inbox.Start(bindings.RefuseAsync(profile, pod, e.Message, null, stopping));
            return;
        }

        SchedulerMeters.AlgorithmRan(sources.Time.GetElapsedTime(began));
        if (placement.NodeName is { } node)
        {
            foreach (IReservePlugin plugin in profile.Reserves)
            {
                plugin.Reserve(pod, node);
            }

            promises.Remove(pod.Uid);
            _cache.Assume(pod.On(node));
            inbox.Start(bindings.BindAsync(profile, pod, node, tried, stopping));
            return;
        }

        tried("unschedulable");
        if (pod.Group is { } key && profile.KeepsGangs)
        {
            events.Groups!.Refused(key, placement.Message);
        }

        PreemptionPlan? plan = PlanFor(profile, pod, candidates);
        // With preemption, any change retries the pod, including the deletion of its victims.
        queue.PutBack(pod.Uid, retry: false, Now, onlyFilters && plan is null ? candidates.Refusers : null);
        inbox.Start(bindings.RefuseAsync(profile, pod, placement.Message, plan, stopping));
    }

    /// <summary>Returns the callback that records the result of a pod's scheduling attempt in the metrics.</summary>
    private Action<string> Attempt(PodInfo pod, long began)
    {
        (int attempts, DateTimeOffset queued) = queue.HistoryOf(pod.Uid);
        return result =>
        {
            SchedulerMeters.Attempted(pod.SchedulerName, result, sources.Time.GetElapsedTime(began));
            if (result == "scheduled")
            {
                SchedulerMeters.Bound(attempts, Now - queued);
            }
        };
    }

    /// <summary>Runs one scheduling cycle for all pending pods of a gang: enough of them are bound, or none.</summary>
    private async Task PlaceGangAsync(PodProfile profile, ObjectKey group, GroupTurn turn, long began, CancellationToken stopping)
    {
        foreach (PodInfo pod in turn.Gang.Where(p => queue.IsWaiting(p.Uid)))
        {
            queue.Take(pod.Uid);
        }

        Dictionary<string, string> nodes = [];
        Dictionary<string, PreemptionPlan> plans = [];
        string why = "";
        bool failed = false;
        try
        {
            using GangPlacement gang = new(profile, turn.Gang, turn.Needed, _cache, promises, extenders);
            if (await gang.PlaceAsync(stopping))
            {
                nodes = gang.Placed.ToDictionary(static p => p.Pod.Uid, static p => p.Node);
                gang.Commit();
            }
            else
            {
                why = $"pod group \"{group.Name}\" needs nodes for {turn.Needed} pods at once, and only {gang.Placed.Count} would fit; "
                    + $"for the next one, {gang.Refusal}";
                plans = await gang.PreemptAsync(sources.Informers.For(Resources.PodDisruptionBudgets).List(), stopping);
            }
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            (why, failed) = (e.Message, true);
            if (e is not ExtenderException)
            {
                inbox.Broke(e, "pod group " + group);
            }
        }

        if (nodes.Count == 0)
        {
            events.Groups!.Refused(group, why);
        }

        if (plans.Count == 0 && turn.Gang.Any(static p => p.NominatedNode.Length > 0))
        {
            queue.Notice(new ClusterChange(), Now); // the resources that the nominations held are free again
        }

        HashSet<string> victims = []; // a pod of a group that is preempted as a whole can be in several plans
        foreach (PodInfo pod in turn.Gang)
        {
            Action<string> tried = Attempt(pod, began);
            if (nodes.TryGetValue(pod.Uid, out string? node))
            {
                await bindings.Slots.WaitAsync(stopping);
                inbox.Start(bindings.BindAsync(profile, pod, node, tried, stopping));
                continue;
            }

            // A pod that is left over from a placed gang is retried alone, and may then preempt.
            tried(failed ? "error" : "unschedulable");
            queue.PutBack(pod.Uid, retry: failed || nodes.Count > 0, Now);
            if (nodes.Count == 0)
            {
                PreemptionPlan? plan = plans.TryGetValue(pod.Uid, out PreemptionPlan? found) ? Nominate(pod, found) : null;
                plan = plan is null ? null : plan with { Victims = [.. plan.Victims.Where(v => victims.Add(v.Uid))] };
                await bindings.Slots.WaitAsync(stopping);
                inbox.Start(bindings.RefuseAsync(profile, pod, why, plan, stopping));
            }
        }
    }

    private PreemptionPlan? PlanFor(PodProfile profile, PodInfo pod, Candidates candidates)
    {
        IEnumerable<NodeInfo> possible = _cache.Nodes.Where(n => !candidates.Hopeless.Contains(n.Name));
        if (profile.Preemption is null || !Preemption.MayPreempt(pod, possible))
        {
            return pod.NominatedNode is { Length: > 0 } kept ? new PreemptionPlan(kept, []) : null;
        }

        SchedulerMeters.PreemptionAttempted();
        PreemptionPlan? plan = profile.Preemption.Find(
            pod, [.. possible],
            (node, trial) => profile.Algorithm.Judge(pod, node, trial),
            sources.Informers.For(Resources.PodDisruptionBudgets).List());
        promises.Remove(pod.Uid);
        return plan is null ? null : Nominate(pod, plan);
    }

    private PreemptionPlan Nominate(PodInfo pod, PreemptionPlan plan)
    {
        plan = events.Groups?.WithWholeGroups(plan) ?? plan;

        // Lower-priority pods nominated for the same node lose their nomination.
        plan = plan with { Displaced = [.. promises.On(plan.NodeName).Where(p => p.Priority < pod.Priority)] };
        foreach (PodInfo other in plan.Displaced)
        {
            promises.Remove(other.Uid);
        }

        promises.Set(pod.On(plan.NodeName));
        return plan;
    }
}
