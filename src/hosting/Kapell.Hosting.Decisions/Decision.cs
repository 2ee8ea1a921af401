using Kapell.Base;

namespace Kapell.Hosting.Decisions;

/// <summary>
/// The manager's decision for one Cluster: facts in, the next step out. A round performs steps, and adds their outcomes to the facts,
/// until <see cref="EndRound"/>. It may be interrupted after any step.
/// </summary>
internal static class Decision
{
    public static ManagerStep Next(ClusterFacts facts)
    {
        Situation now = new(facts);
        ManagerStep step = Act(now) ?? StatusReport.Write(now) ?? VolumeKeys.NameVolume(now) ?? StatusReport.End(now);

        // Caches only tell that nothing is to be done. No write depends on them.
        bool needsFreshFacts = step is not (EndRound { IsBlocked: false } or WakeUp or TakeUpgradeTurn);
        if (needsFreshFacts && !facts.IsFresh)
        {
            return new Refresh();
        }

        Check.That(!facts.Outcomes.ContainsKey(step.Id));
        return step;
    }

    private static ManagerStep? Act(Situation now)
    {
        if (NodePods.Revoke(now) is { } revocation)
        {
            return revocation;
        }

        if (now.Cluster.Object.IsDeleting)
        {
            return null; // The garbage collector deletes the pods, and the volume stays.
        }

        ManagerStep? step = VolumeKeys.Ensure(now);
        if (step is not null || now.Obstacle is not null)
        {
            return step;
        }

        return OwnedObjects.Ensure(now)
            ?? Upgrade.ChooseVersion(now)
            ?? TrialPods.HoldBack(now)
            ?? SleepCycle.Next(now)
            ?? ReplicaCount.Next(now)
            ?? PodTls.FallBack(now)
            ?? ReplicaPods.Replace(now)
            ?? ReplicaPods.Create(now)
            ?? TrialPods.Follow(now)
            ?? NodePods.Follow(now)
            ?? Sizing.Next(now);
    }
}
