using Kapell.Machinery;

namespace Kapell.Hosting.Decisions;

/// <summary>The rules for sleeping and waking. A cluster falls asleep by itself only if it could start again.</summary>
internal static class SleepCycle
{
    private const string Reason = "the cluster sleeps";

    /// <summary>A cluster wakes this long before a CronJob's run, and does not fall asleep shortly before that.</summary>
    private static readonly TimeSpan WakeAhead = TimeSpan.FromSeconds(5);

    public static ManagerStep? Next(Situation now) => now.Facts.IsAwake ? WhileAwake(now) : WhileAsleep(now);

    /// <summary>The next run of a CronJob, as in <c>status.wakeAt</c>.</summary>
    public static string WakeAt(Situation now) =>
        now.Active is { Works: true, State: { } state } ? state.WakeAt : now.Cluster.Object.Status.Text("wakeAt");

    public static TimeSpan? UntilJob(Situation now) =>
        KubeTime.TryParse(WakeAt(now), out DateTimeOffset at) ? at - WakeAhead - now.Facts.Now : null;

    private static bool HoldsClaim(Situation now) => now.Members.Any(static r => r is { Pod.IsDeleting: false, HasLastingClaim: false });

    private static bool HasWork(Situation now)
    {
        bool rotates = now.Keys.Generation > now.Cluster.Object.Status.Long("credentialsGeneration");
        return now.HasData && (rotates || now.ChangesReplicas || now.Version != now.Cluster.Version);
    }

    private static ManagerStep? WhileAwake(Situation now)
    {
        HostedCluster cluster = now.Cluster;
        if (HoldsClaim(now))
        {
            return null;
        }

        // A requested sleep stops the pods even if a client has come since.
        FallAsleep atOnce = new(TimeSpan.Zero);
        if (now.HasSucceeded(atOnce) && !HasWork(now))
        {
            IEnumerable<Replica> running = now.Replicas.Where(r => r.Pod is { } pod && now.Facts.Reports.ContainsKey(pod.Uid));
            return Upload(now) ?? ReplicaPods.Stop(now, running, Reason);
        }

        if (cluster.SleepRequest.Length > 0 && cluster.SleepRequest != cluster.Object.Status.Text("sleepRequest"))
        {
            return now.Once(atOnce);
        }

        if (cluster.SleepAfter is not { } idle || now.Facts.IdleFor < idle || UntilJob(now) < WakeAhead || HasWork(now))
        {
            return null;
        }

        bool isHealthy = now.Obstacle is null && now.Members.All(static r => r.State is { NotReady: "", Faults: "" });
        if (!isHealthy || now.Active is not { Pod: { } pod, State.Nodes: [] } active)
        {
            return null;
        }

        if (!RestartCheck.Passes(now, active, out ManagerStep? check))
        {
            return check;
        }

        CallReplica copy = new(pod, now.Keys.Token, TenantState.CopyPath);
        if (cluster.HasBucket && !now.HasSucceeded(copy))
        {
            return now.Try(copy, "bucket");
        }

        return now.Once(new FallAsleep(idle));
    }

    private static ManagerStep? WhileAsleep(Situation now)
    {
        if (UntilJob(now) <= TimeSpan.Zero || HoldsClaim(now))
        {
            return now.Once(new WakeUp(StaysIdle: false));
        }

        if (HasWork(now))
        {
            return now.Once(new WakeUp(StaysIdle: true));
        }

        // The status comes first, while the pod still tells the next run of a CronJob.
        if (now.Active is not null && StatusReport.Write(now, "sleep") is { } report)
        {
            return report;
        }

        return Upload(now) ?? ReplicaPods.Stop(now, now.Replicas, Reason);
    }

    /// <summary>
    /// Uploads the last writes before the pods stop. A single replica does that as it stops, but not for its nodes' volumes; three that
    /// stop together have no quorum for it. A failure is an event, and does not prevent a requested sleep.
    /// </summary>
    private static ManagerStep? Upload(Situation now)
    {
        if (!now.Cluster.HasBucket || now.Active is not { Pod: { } pod } active || active is { RunsAlone: true, State.Volumes: [] })
        {
            return null;
        }

        return now.Once(new CallReplica(pod, now.Keys.Token, TenantState.CopyPath));
    }
}
