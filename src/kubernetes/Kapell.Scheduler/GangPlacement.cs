using Kapell.Machinery;
using Kapell.Scheduler.Cache;
using Kapell.Scheduler.Extenders;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler;

/// <summary>
/// One attempt to place the pending pods of a gang. Each pod is assumed on its node before the next is tried; disposing of the attempt
/// undoes everything that was not committed.
/// </summary>
/// <param name="needed">How many of the pods must fit.</param>
internal sealed class GangPlacement(PodProfile profile, IReadOnlyList<PodInfo> pods, int needed, SchedulerCache cache, Promises promises,
    ExtenderSet extenders) : IDisposable
{
    private readonly List<(PodInfo Pod, string Node)> _placed = [];
    private readonly List<PodInfo> _unplaced = [];
    private readonly List<(PodInfo Pod, bool Assumed)> _victims = []; // taken out of the cache for the trial

    public IReadOnlyList<(PodInfo Pod, string Node)> Placed => _placed;

    /// <summary>The FailedScheduling message of the first pod that did not fit.</summary>
    public string Refusal { get; private set; } = "";

    /// <summary>Places as many pods as fit. Returns true if they are enough.</summary>
    public async Task<bool> PlaceAsync(CancellationToken stopping)
    {
        foreach (PodInfo pod in pods)
        {
            promises.Remove(pod.Uid); // the trial accounts for the pod itself
        }

        foreach (PodInfo pod in pods)
        {
            if (await TryAsync(pod, stopping) is not null)
            {
                _unplaced.Add(pod);
            }
        }

        return _placed.Count >= needed;
    }

    /// <summary>Keeps the placed pods assumed and reserved, for their bindings.</summary>
    public void Commit() => _placed.Clear();

    /// <summary>Finds victims whose deletion lets enough pods fit. Call it after <see cref="PlaceAsync"/> has failed.</summary>
    /// <param name="budgets">The PodDisruptionBudgets.</param>
    /// <returns>The nominated node and the victims of each pod, by UID; empty if preemption would not place the gang.</returns>
    public async Task<Dictionary<string, PreemptionPlan>> PreemptAsync(IReadOnlyList<KubeObject> budgets, CancellationToken stopping)
    {
        if (profile.GangPreemption is not { } preemption || pods.Any(p => !Preemption.MayPreempt(p, cache.Nodes)))
        {
            // Preemption is not allowed, or an earlier attempt's victims are still terminating: keep the existing nominations.
            return pods.Where(static p => p.NominatedNode.Length > 0).ToDictionary(static p => p.Uid,
                static p => new PreemptionPlan(p.NominatedNode, []));
        }

        SchedulerMeters.PreemptionAttempted();
        Dictionary<string, IReadOnlyList<PodInfo>> victims = [];
        for (int i = 0; _placed.Count < needed && _placed.Count + _unplaced.Count - i >= needed; i++)
        {
            PodInfo pod = _unplaced[i];
            if (await TryAsync(pod, stopping) is { } refused && preemption.Find(pod,
                [.. cache.Nodes.Where(n => !refused.Hopeless.Contains(n.Name))], (node, trial) => profile.Algorithm.Judge(pod, node, trial),
                budgets) is { } plan)
            {
                foreach (PodInfo victim in plan.Victims)
                {
                    _victims.Add((victim, cache.IsAssumed(victim.Uid)));
                    cache.RemovePod(victim.Uid);
                }

                victims[pod.Uid] = plan.Victims;
                if (await TryAsync(pod, stopping) is not null)
                {
                    return []; // an extender refuses the node, so the victims would be deleted in vain
                }
            }
        }

        return _placed.Count < needed ? []
            : _placed.ToDictionary(static p => p.Pod.Uid, p => new PreemptionPlan(p.Node, victims.GetValueOrDefault(p.Pod.Uid, [])));
    }

    public void Dispose()
    {
        foreach ((PodInfo pod, _) in _placed)
        {
            cache.Forget(pod.Uid);
            foreach (IReservePlugin plugin in profile.Reserves)
            {
                plugin.Release(pod);
            }
        }

        foreach ((PodInfo victim, bool assumed) in _victims)
        {
            Action<PodInfo> restore = assumed ? cache.Assume : cache.SetPod;
            restore(victim);
        }
    }

    /// <returns>Null if the pod was placed, otherwise the result of the filters.</returns>
    private async Task<Candidates?> TryAsync(PodInfo pod, CancellationToken stopping)
    {
        Candidates candidates = profile.Algorithm.Find(pod, cache.Nodes);
        await extenders.FilterAsync(pod, candidates, stopping);
        Placement placement = profile.Algorithm.Choose(pod, candidates, await extenders.PrioritizeAsync(pod, candidates.Fitting, stopping));
        if (placement.NodeName is not { } node)
        {
            Refusal = Refusal.Length > 0 ? Refusal : placement.Message;
            return candidates;
        }

        _placed.Add((pod, node));
        foreach (IReservePlugin plugin in profile.Reserves)
        {
            plugin.Reserve(pod, node);
        }

        cache.Assume(pod.On(node));
        return null;
    }
}
