using Kapell.Autoscaler.Groups;
using Kapell.Autoscaler.ScaleDown;
using Kapell.Autoscaler.ScaleUp;
using Kapell.Autoscaler.Status;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Core.Pods;
using Kapell.Machinery;
using Kapell.Scheduler;
using Kapell.Scheduler.Framework;
using Microsoft.Extensions.Logging;

namespace Kapell.Autoscaler;

/// <summary>The autoscaler's main loop. Each round scales up for unschedulable pods, or otherwise removes unneeded nodes.</summary>
internal sealed class ScalingLoop(
    AutoscalerOptions options, INodeProvider provider, ClusterView view, PlacementTrial trial, ScaleUpPlanner up, ScaleDownPlanner down,
    NodeGroupBackoff watch, KubeClient client,
    EventRecorder events, TimeProvider time, ILogger log)
{
    private readonly UnneededNodes _unneeded = new();
    private readonly StatusWriter _status = new(client, new ObjectKey(options.Namespace, options.StatusName), events);
    private readonly Removals _removals =
        new(new NodeRemover(client, view.Pods, view.Budgets, down, options.Removal, events, time), options.Removal, time,
            (node, how) => Log.Removed(log, node, how));
    private DateTimeOffset _addedAt = DateTimeOffset.MinValue;

    public async Task RunAsync(CancellationToken stopping)
    {
        try
        {
            await _removals.TakeBackAsync(view.Nodes.List(), stopping);
            while (true)
            {
                await RoundAsync(stopping);
                await time.DelayAsync(options.Pause, stopping);
            }
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // Normal shutdown.
        }
        finally
        {
            await _removals.EndAsync();
        }
    }

    /// <summary>Runs one round. A failure of the provider or the API server is logged and ends only this round.</summary>
    public async Task RoundAsync(CancellationToken stopping)
    {
        try
        {
            DateTimeOffset now = time.GetSteadyNow();
            ClusterSnapshot cluster = view.Snapshot();
            trial.Refresh(cluster.Nodes, cluster.Pods);
            List<GroupState> groups = await StatesAsync(cluster, now, stopping);
            HashSet<string> grown = await GrowAsync(cluster, groups, now, stopping);
            Dictionary<string, int> candidates =
                options.ScaleDown && grown.Count == 0 ? await ShrinkAsync(cluster, groups, now, stopping) : [];
            await _status.WriteAsync(new RoundResult(groups, grown, candidates), time.GetUtcNow(), stopping);
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            Failures.Count("cluster-autoscaler");
            Log.RoundFailed(log, ExceptionText.Of(e));
        }
    }

    private async Task<List<GroupState>> StatesAsync(ClusterSnapshot cluster, DateTimeOffset now, CancellationToken stopping)
    {
        IReadOnlyList<INodeGroup> groups = await provider.GroupsAsync(stopping);
        Dictionary<string, List<KubeObject>> nodes = groups.ToDictionary(static g => g.Id, static _ => new List<KubeObject>());
        foreach (KubeObject node in cluster.Nodes)
        {
            if (nodes.TryGetValue(await provider.GroupOfAsync(node, stopping), out List<KubeObject>? own))
            {
                own.Add(node);
            }
        }

        List<GroupState> states = [];
        foreach (INodeGroup group in groups)
        {
            List<KubeObject> own = nodes[group.Id];
            ScaleDownSettings settings = await group.SettingsAsync(options.Usual, stopping);
            int target = await group.TargetSizeAsync(stopping);
            if (watch.Look(group.Id, Math.Max(0, target - own.Count), settings.ProvisionTime, now) is > 0 and int missing)
            {
                _status.Warn("ScaleUpTimedOut", $"Nodes added to group {group.Id} failed to register within {settings.ProvisionTime}");
                await group.GiveUpAsync(missing, stopping);
                target -= missing;
            }

            KubeObject? template = await group.TemplateAsync(stopping) ?? own.Find(ObjectConditions.IsReady);
            states.Add(new GroupState(group, target, own, template, settings, watch.IsBackedOff(group.Id, now))
            {
                Starting = own.Where(n => NodeHealth.IsStarting(n, settings.ProvisionTime, time.GetUtcNow()))
                    .Select(static n => n.Name).ToHashSet(),
            });
        }

        return states;
    }

    /// <returns>The IDs of the groups that were scaled up.</returns>
    private async Task<HashSet<string>> GrowAsync(
        ClusterSnapshot cluster, List<GroupState> groups, DateTimeOffset now, CancellationToken stopping)
    {
        HashSet<string> grown = new(StringComparer.Ordinal);
        foreach (GroupState group in options.EnforcesMinSize ? groups.Where(static g => g.Target < g.Group.MinSize && !g.IsBackedOff) : [])
        {
            await IncreaseAsync(group, group.Group.MinSize - group.Target, grown, now, stopping);
        }

        if (grown.Count > 0)
        {
            return grown; // the added nodes may already fit the pending pods
        }

        ScaleUpPlan plan = up.Plan(cluster.Unschedulable, groups, cluster.DaemonSets);
        if (plan.Chosen is { } chosen)
        {
            await IncreaseAsync(chosen.Group, chosen.Nodes, grown, now, stopping);
            foreach (PodInfo pod in chosen.Pods)
            {
                events.Normal(pod.Object, "TriggeredScaleUp", $"pod triggered scale-up: [{chosen}]");
            }
        }
        else
        {
            foreach ((PodInfo pod, string why) in plan.Waiting)
            {
                events.Normal(pod.Object, "NotTriggerScaleUp", $"pod didn't trigger scale-up: {why}");
            }
        }

        return grown;
    }

    private async Task IncreaseAsync(GroupState group, int by, HashSet<string> grown, DateTimeOffset now, CancellationToken stopping)
    {
        string change = $"group {group.Id} size set to {group.Target + by} instead of {group.Target} (max: {group.Group.MaxSize})";
        try
        {
            await group.Group.IncreaseAsync(by, stopping);
        }
        catch (ProviderException e)
        {
            watch.Fail(group.Id, now);
            _status.Warn("FailedToScaleUpGroup", $"Scale-up failed for group {group.Id}: {e.Message}");
            throw;
        }

        Log.ScaledUp(log, change);
        _status.Say("ScaledUpGroup", "Scale-up: " + change);
        _addedAt = now;
        grown.Add(group.Id);
    }

    /// <returns>The number of unneeded nodes in each group.</returns>
    private async Task<Dictionary<string, int>> ShrinkAsync(
        ClusterSnapshot cluster, List<GroupState> groups, DateTimeOffset now, CancellationToken stopping)
    {
        IReadOnlyList<UnneededNode> unneeded = down.Plan(groups, cluster.Unschedulable, cluster.Budgets, time.GetUtcNow(), out _);
        _unneeded.Update(unneeded.Select(static u => u.Node.Name), now);
        await MarkAsync(groups, [.. unneeded.Select(static u => u.Node.Name)], stopping);
        if (now - _addedAt >= options.DelayAfterAdd)
        {
            foreach (UnneededNode node in unneeded.Where(
                u => _unneeded.IsFor(u.Node.Name, u.Node.IsReady() ? u.Group.Settings.UnneededTime : u.Group.Settings.UnreadyTime, now)))
            {
                if (_removals.Begin(node, now, stopping))
                {
                    _status.Say(node.Moving.Count == 0 ? "ScaleDownEmpty" : "ScaleDown",
                        node.Moving.Count == 0 ? $"Scale-down: removing empty node \"{node.Node.Name}\""
                        : $"Scale-down: removing node {node.Node.Name}, pods to reschedule: "
                            + $"{string.Join(',', node.Moving.Select(static p => p.Key.ToString()))}");
                }
            }
        }

        return unneeded.GroupBy(static u => u.Group.Id).ToDictionary(static g => g.Key, static g => g.Count());
    }

    /// <summary>Keeps the deletion candidate taint (PreferNoSchedule) on exactly the unneeded nodes.</summary>
    private async Task MarkAsync(List<GroupState> groups, HashSet<string> unneeded, CancellationToken stopping)
    {
        KubeObject[] wrong = [.. groups.SelectMany(static g => g.Nodes)
            .Where(n => NodeTaints.Has(n, NodeTaints.Candidate) != unneeded.Contains(n.Name)).Take(options.MarksMax)];
        foreach (KubeObject node in wrong)
        {
            await _removals.MarkAsync(node, unneeded.Contains(node.Name), stopping);
        }
    }
}
