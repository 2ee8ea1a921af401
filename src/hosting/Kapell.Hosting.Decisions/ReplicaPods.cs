using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Hosting.Decisions;

/// <summary>The rules for creating and replacing the pods and claims of a control plane.</summary>
internal static class ReplicaPods
{
    /// <summary>The rounds for which a quota may still count a pod that has just gone.</summary>
    private const int QuotaLagRounds = 5;

    private const string NoRoom = "no node has room for its requests, so the next pod requests less";

    /// <summary>Deletes the pods of these replicas. Every deletion of a replica's pod goes through here.</summary>
    public static ManagerStep? Stop(Situation now, IEnumerable<Replica> replicas, string why)
    {
        foreach (Replica replica in replicas)
        {
            if (replica.Pod is not { IsDeleting: false } pod)
            {
                continue;
            }

            Check.That(replica.Claim is not { IsDeleting: true } || now.Members.Any(static r => r.HasLastingClaim)
                || replica.Number >= now.Members.Length);
            DeleteObject deletion = new(ObjectKind.Pod, pod)
            {
                Id = IdOfStop(replica, why),
                Event = ("PodStopped", $"stopped the pod {pod.Name}: {why}"),
            };
            if (now.Try(deletion, $"replica {pod.Name}") is { } step)
            {
                return step;
            }
        }

        return null;
    }

    /// <summary>Deletes the pods that have ended or are too large for any node, and at most one that is outdated.</summary>
    public static ManagerStep? Replace(Situation now)
    {
        if (!now.Facts.IsAwake || now.Obstacle is not null)
        {
            return null;
        }

        bool hasSoundQuorum = now.Members.Count(static r => r is { Works: true, HasLastingClaim: true }) > 1;
        bool MayStop(Replica replica) => replica.HasLastingClaim || replica.Claim is null || hasSoundQuorum;
        bool IsOutdated(Replica replica) => replica.Version != now.Version || replica.SettingsHash != now.PodOf(replica).SettingsHash;
        IEnumerable<Replica> ended = now.Replicas.Where(r => r.Pod is not null && PodFacts.HasEnded(r.Pod) && MayStop(r));
        IEnumerable<Replica> candidates = now.Replicas[now.Members.Length..].Where(r => r.Pod is not null && IsOutdated(r) && MayStop(r));
        ManagerStep? step = Stop(now, ended, "it has ended")
            ?? Stop(now, now.Replicas.Where(r => IsTooLarge(r) && MayStop(r)), NoRoom)
            ?? Stop(now, candidates, "its settings have changed");
        if (step is not null)
        {
            return step;
        }

        // A removal in this round may have made a spare replica part of the quorum. None happens while the first replica is silent.
        bool MayHoldQuorum(Replica replica) =>
            now.RemovesMembers && !replica.IsDown && replica is not { Number: 0, State: null or { IsFormerRelease: true } };
        bool IsDue(Replica replica) => MayStop(replica) && IsOutdated(replica) && !MayHoldQuorum(replica);

        // Revocations come first, because a pod with its last limits stays outdated.
        Replica? next = Replica.NextToReplace(now.Members, r => IsDue(r) && now.LacksRevocation(r))
            ?? Replica.NextToReplace(now.Members, IsDue);
        if (next is null)
        {
            return null;
        }

        // A pod that is only starting needs the check too: it may have the last limits that the namespace accepts.
        if (!RestartCheck.Passes(now, next, out ManagerStep? check))
        {
            return check;
        }

        return Stop(now, [next], next.Version == now.Version ? "its settings have changed" : $"version {now.Version} replaces it");
    }

    /// <summary>Creates the missing pods. One replica's obstacle stops no other.</summary>
    public static ManagerStep? Create(Situation now)
    {
        if (!now.Facts.IsAwake || now.Obstacle is not null)
        {
            return null; // A new pod might lack its network policy.
        }

        foreach (Replica replica in ReplicaCount.ToRun(now).Where(static r => r.Pod is null))
        {
            ManagerStep? step = Start(now, replica);
            if (step is not null || (!now.HasData && now.Obstacle is not null))
            {
                return step;
            }
        }

        return null;
    }

    /// <summary>The <see cref="ClusterFacts.LackedRoom"/> of the round after this one.</summary>
    public static bool StillLacksRoom(ClusterFacts facts, EndRound end) => end.IsBlocked
        && (facts.LackedRoom || facts.Outcomes.Keys.Any(static id => id.EndsWith(NoRoom, StringComparison.Ordinal)));

    private static string IdOfStop(Replica replica, string why) => $"stop {replica.Name}: {why}";

    // Smaller requests help only against "Insufficient cpu" or memory, and not against an unbound claim or a cordon.
    private static bool IsTooLarge(Replica replica) => replica.Pod is { } pod
        && PodFacts.Unschedulable(pod)?.Contains("Insufficient", StringComparison.Ordinal) == true
        && pod.Annotations.ContainsKey(ControlPlanePod.GrownAnnotation);

    private static ManagerStep? Start(Situation now, Replica replica)
    {
        if (now.Facts.Find(ObjectKind.Pod, replica.Name) is { } foreign)
        {
            return OwnedObjects.BlockByForeign(now, foreign);
        }

        // An empty claim loses nothing if the cluster is new, or if other replicas fill it.
        bool mayBeEmpty = !now.HasData || now.Members.Any(static r => r.Works);
        if (replica.Claim is null && mayBeEmpty)
        {
            JsonObject claim = new TenantObjects(now.Cluster).Claim(replica.Name, Sizing.OfNewClaim(now));
            return now.Require(new CreateObject(ObjectKind.Claim, claim));
        }

        if (!replica.HasLastingClaim)
        {
            bool othersSuffice = now.Members.Count(static r => r.HasLastingClaim) > 1;
            return now.Block(VolumeKeys.Missing("claim", replica.Name), isPassing: othersSuffice);
        }

        bool startsAsFork = !now.HasData && replica.Number == 0 && now.Cluster.Source.Length > 0;
        if (startsAsFork)
        {
            ManagerStep? step = PrepareSource(now);
            if (step is not null || now.Obstacle is not null)
            {
                return step;
            }
        }

        return CreatePod(now, replica);
    }

    private static ManagerStep? CreatePod(Situation now, Replica replica)
    {
        string? firstRefusal = null;
        foreach (ManagerStep attempt in Attempts(now, replica))
        {
            Outcome? outcome = now.OutcomeOf(attempt);
            if (outcome is null || (outcome.Refusal is null && attempt is CreateObject))
            {
                return now.Once(attempt);
            }

            bool mayLag = now.HasData && RestartCheck.IsOfQuota(outcome.Refusal) && now.Facts.Setbacks < QuotaLagRounds;
            if (outcome.Refusal is { } refusal && (outcome.IsPassing || mayLag))
            {
                return now.Block(refusal, isPassing: true);
            }

            firstRefusal ??= outcome.Refusal;
        }

        Check.That(firstRefusal is not null);
        return now.Block(firstRefusal);
    }

    /// <summary>Tries <see cref="Sizing.OfNewPod"/>, then the least requests, then the limits with which the cluster last ran.</summary>
    private static IEnumerable<ManagerStep> Attempts(Situation now, Replica replica)
    {
        // A pod without a node is gone at once, so the round that deletes it also creates the next. If a quota still counts the
        // deleted one, a later round does, after a setback.
        bool foundNoRoom = now.Facts.Outcomes.ContainsKey(IdOfStop(replica, NoRoom)) || now.Facts.LackedRoom;
        JsonObject wanted = now.PodOf(replica).Build(foundNoRoom ? Sizing.Least : Sizing.OfNewPod(now));
        List<JsonObject> pods = [wanted, now.PodOf(replica).Build()];
        if (now.Cluster.Object.Status.Has("limits"))
        {
            pods.Add(new ControlPlanePod(now, replica, PodSize.Read(now.Cluster.Object.Status.Get("limits"))).Build());
        }

        int attempts = 0;
        string exposure = !now.Cluster.Object.Spec.Bool("expose") ? ""
            : ". Routers tell it visitors' addresses unencrypted, so its allow lists rely on the network between the machines";
        CreateObject Creation(JsonObject pod) => new(ObjectKind.Pod, pod, attempts++)
        {
            Event = ("PodStarted",
                $"started the pod {replica.Name}, with at most {PodSize.Of(KubeObject.From(pod), "limits")}{exposure}"),
        };

        yield return Creation(wanted);
        foreach (JsonObject smaller in pods.DistinctBy(static pod => pod.ToJsonString()).Skip(1))
        {
            DryRunPod trial = new(smaller, PodSize.Of(KubeObject.From(smaller), "limits"));
            yield return trial;
            if (now.HasSucceeded(trial))
            {
                // The dry run may have passed only because an obstacle has ended, such as a missing PriorityClass. So try the wanted
                // pod again first: the requests of an idle replica are never raised.
                yield return Creation(wanted);
                yield return Creation(smaller);
            }
        }
    }

    /// <summary>Makes sure that the source's backups hold all that it has acknowledged.</summary>
    private static ManagerStep? PrepareSource(Situation now)
    {
        string source = now.Cluster.Source;
        bool isOfPast = now.Cluster.From.Has("at");
        if (now.Facts.Neighbours.FirstOrDefault(n => n.Volume == source && !n.AwaitsKeys) is { } user)
        {
            bool cannotAnswer = user.Object.Status.Text("phase") is Phases.Failed or Phases.Deleting;
            return isOfPast && cannotAnswer ? null : now.Require(new BackUpSource(user));
        }

        if (!isOfPast && TenantKeys.Find(now.Facts.Find(ObjectKind.Secret, source)) is { Replicas: > 1 })
        {
            return now.Block($"the backups of {source} may lack the last writes; restore its Cluster, or name a moment");
        }

        if (now.Facts.Find(ObjectKind.Pod, now.Cluster.SourceClaim) is not null)
        {
            return now.Block($"the pod {source} of the deleted Cluster still saves its last changes", isPassing: true);
        }

        return null;
    }
}
