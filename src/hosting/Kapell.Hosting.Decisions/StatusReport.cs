using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Patches;

namespace Kapell.Hosting.Decisions;

/// <summary>The values of <c>status.phase</c>.</summary>
internal static class Phases
{
    public const string Starting = "Starting", Ready = "Ready", Sleeping = "Sleeping", Failed = "Failed", Deleting = "Deleting";
}

/// <summary>The end of a round: the Cluster's status, and the time until the next round.</summary>
internal static class StatusReport
{
    private const int MessageMax = 1000;
    private static readonly TimeSpan Soon = TimeSpan.FromMilliseconds(20), Shortly = TimeSpan.FromSeconds(2),
        RetryMax = TimeSpan.FromSeconds(10), LookEvery = TimeSpan.FromSeconds(30), Daily = TimeSpan.FromDays(1);

    public static ManagerStep? Write(Situation now, string purpose = "status")
    {
        KubeObject cluster = now.Cluster.Object;
        JsonObject before = cluster.ToNode().ObjectOrNew("status");
        JsonObject status = before.DeepClone().AsObject();
        (string phase, string message) = PhaseOf(now);
        status["phase"] = phase;
        status["endpoint"] = now.Facts.Settings.Endpoint;
        status["serverName"] = now.Cluster.ServerName;
        status["volume"] = now.Cluster.Volume;
        status[TrialPods.PlacementField] = now.Cluster.Placement.ToJsonString();
        SetText(status, "dnsName", now.DnsName);
        SetList(status, "formerDnsNames", now.FormerDnsNames);
        SetText(status, "sleepRequest", now.Cluster.SleepRequest);
        SetText(status, "wakeAt", SleepCycle.WakeAt(now));
        if (now.HasKeys && !now.Cluster.AwaitsKeys)
        {
            DescribeVolume(now, status);
        }

        SetCondition(now, status, "Ready", phase == Phases.Ready, phase, message);
        string faults = string.Join('\n', FaultsOf(now).Where(static fault => fault.Length > 0).Distinct());
        SetCondition(now, status, "Degraded", faults.Length > 0, faults.Length > 0 ? "Fault" : "NoFault", faults);

        if (status.SameAs(before))
        {
            return null;
        }

        JsonObject patch = new() { ["status"] = MergePatch.Diff(before, status) };
        return now.Once(new PatchObject(ObjectKind.Cluster, cluster, purpose, patch) { Subresource = "status" });
    }

    public static EndRound End(Situation now)
    {
        TimeSpan wait = Least(WaitOf(now), now.UntilUpgrade);
        if (now.Obstacle is not null)
        {
            return new EndRound(Least(wait, Shortly / 8 * (now.Facts.Setbacks + 1), RetryMax), IsBlocked: true);
        }

        return new EndRound(wait);
    }

    private static TimeSpan Least(params TimeSpan?[] waits) => waits.OfType<TimeSpan>().Min();

    private static TimeSpan WaitOf(Situation now)
    {
        if (now.Cluster.Object.IsDeleting)
        {
            return Daily;
        }

        if (!now.Facts.IsAwake)
        {
            TimeSpan? untilJob = SleepCycle.UntilJob(now);
            TimeSpan untilCheck = now.Faults.Count > 0 ? LookEvery : Daily;
            return Least(untilCheck, untilJob <= TimeSpan.Zero ? RetryMax : untilJob);
        }

        if (now.Active is null)
        {
            return now.Members switch
            {
                _ when now.Members.All(static r => r.Pod is null) => RetryMax,
                [{ IsYoung: true } only] when PodFacts.AddressOf(only.Pod) is not null => Soon,
                [_] => Shortly,
                _ => Shortly / 4,
            };
        }

        if (!now.Active.Works || now.Members.Length > 1 || now.ChangesReplicas || now.Cluster.HasNodePods || now.AwaitsRevocation)
        {
            return Shortly;
        }

        // A cluster that is overdue for its sleep has a reason to stay awake.
        TimeSpan? untilSleep = now.Cluster.SleepAfter - now.Facts.IdleFor;
        TimeSpan untilLook = now.Faults.Count > 0 ? RetryMax : LookEvery;
        return Least(untilLook, untilSleep <= TimeSpan.Zero ? Shortly : untilSleep);
    }

    private static (string Phase, string Message) PhaseOf(Situation now)
    {
        KubeObject cluster = now.Cluster.Object;
        if (cluster.IsDeleting)
        {
            return (Phases.Deleting, $"no pod starts any more; it waits for {string.Join(", ", cluster.Metadata.Items("finalizers"))}");
        }

        if (now.Facts.IsAwake && now.Active is { } active && (now.Cluster.Version.Length > 0 || (now.HasKeys && now.Keys.HasData)))
        {
            return (active.Works ? Phases.Ready : Phases.Failed, active.Why);
        }

        if (now.Obstacle is { Refusal: { } obstacle })
        {
            return (now.Obstacle.IsPassing ? Phases.Starting : Phases.Failed, obstacle);
        }

        int spare = now.HasData ? now.Members.Length / 2 : 0;
        Replica[] lost = [.. now.Members.Where(static r => r is { Pod: null, HasLastingClaim: false })];
        if (now.HasData && lost.Length > spare)
        {
            return (Phases.Failed, VolumeKeys.Missing("claim", lost[0].Name));
        }

        if (!now.Facts.IsAwake)
        {
            return (Phases.Sleeping, "the next connection wakes the cluster");
        }

        IEnumerable<string> reasons = now.Members.Where(static r => !r.Works).Select(static r => r.Why).Distinct();
        bool hasFailed = now.Members.Count(static r => r.IsBroken) > spare && (!now.RemovesMembers || now.Replicas[0].IsBroken);
        string phase = hasFailed ? Phases.Failed : Phases.Starting;
        return (phase, string.Join('\n', reasons.DefaultIfEmpty("a replica takes over")));
    }

    private static IEnumerable<string> FaultsOf(Situation now)
    {
        List<string> faults = [];
        foreach (Replica replica in now.Members.Where(r => now.HasData && !r.HasLastingClaim))
        {
            faults.Add(replica is { Pod: not null, Claim.IsDeleting: true }
                ? $"the claim {replica.Name} is being deleted, and ends with its pod; set its volume's reclaim policy to Retain"
                : VolumeKeys.Missing("claim", replica.Name));
        }

        faults.Add(now.Obstacle?.Refusal ?? "");
        faults.AddRange(now.Faults);
        faults.AddRange(NodeVolumes.FaultsOf(now));
        faults.AddRange(now.Facts.RouterFaults);
        faults.AddRange(PodTls.FaultsOf(now));
        faults.AddRange(now.Members.Select(static r => r.State?.Faults ?? ""));
        if (now.OfFormerRelease is { } old)
        {
            faults.AddRange(ControlPlanePod.LaterFields.Where(field => now.Cluster.Object.Spec.Has(field))
                .Select(field => $"version {old.Version} ignores spec.{field}; raise spec.version"));
            if (now is { HasKeys: true, Keys.Generation: > 0 })
            {
                faults.Add($"version {old.Version} accepts revoked kubeconfigs; raise spec.version");
            }
        }

        // A removed member's process ends with an error, which is no fault.
        bool othersLeave = now.RemovesMembers && now.Replicas[0].Works;
        return now.Facts.IsAwake && !othersLeave ? faults.Concat(Replica.RisksOf(now.Members)) : faults;
    }

    private static void DescribeVolume(Situation now, JsonObject status)
    {
        status.DefaultText("authority", now.Keys.Authority);
        status["replicas"] = now.Members.Length;
        SetList(status, NodeVolumes.StatusField, NodeVolumes.Holders(now));
        if (PodTls.IsKnownToAll(now))
        {
            status.Remove(PodTls.StatusField);
        }

        if (now.OfFormerRelease is not null)
        {
            status.Remove("credentialsGeneration");
        }

        if (now.Active is not { Pod: { } pod, State: { } state } active)
        {
            return;
        }

        // Routers admit clients once the status has a version, so the Secret must know of the data by then.
        bool isFirstStart = now.Cluster.Version.Length == 0;
        bool runOneVersion = now.Members.All(r => r.State is not null && r.Version == active.Version);
        if (now.Keys.HasData && active.Version.Length > 0 && (isFirstStart || runOneVersion))
        {
            status["version"] = active.Version;
        }

        if (now.Keys.Generation > 0 && now.OfFormerRelease is null && !now.Members.Any(now.LacksRevocation) && !now.AwaitsRevocation)
        {
            status["credentialsGeneration"] = now.Keys.Generation;
        }

        if (state.Use.StoreBytes > 0)
        {
            status["storeNeeds"] = PodSize.Bytes(Sizing.CeilingFor(state.Use.StoreBytes));
        }

        SetText(status, "lastBackup", state.LastBackup);
        status["limits"] = PodSize.Of(pod, "limits").ToJson();
        PodSize requests = state.Use.MemoryBytes > 0 ? Sizing.RequestsFor(now, pod, state.Use) : PodSize.Of(pod, "requests");
        status["requests"] = requests.ToJson();
    }

    /// <param name="text">Empty removes the field.</param>
    private static void SetText(JsonObject status, string field, string text)
    {
        status.Remove(field);
        if (text.Length > 0)
        {
            status[field] = text;
        }
    }

    private static void SetList(JsonObject status, string field, string[] texts)
    {
        status.Remove(field);
        if (texts.Length > 0)
        {
            status[field] = TenantObjects.Texts(texts);
        }
    }

    private static void SetCondition(Situation now, JsonObject status, string type, bool isTrue, string reason, string message)
    {
        JsonArray all = (status["conditions"] ??= new JsonArray()).AsArray();
        if (all.FirstOrDefault(c => c.Text("type") == type) is not { } condition)
        {
            condition = new JsonObject { ["type"] = type };
            all.Add(condition);
        }

        string value = isTrue ? "True" : "False";
        if (condition.Text("status") != value)
        {
            condition["status"] = value;
            condition["lastTransitionTime"] = KubeTime.Format(now.Facts.Now);
        }

        condition["reason"] = reason;
        condition["observedGeneration"] = now.Cluster.Object.Generation;
        condition["message"] = string.Concat(message.Trim().EnumerateRunes().Take(MessageMax));
    }
}
