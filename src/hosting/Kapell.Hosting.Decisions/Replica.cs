using Kapell.Machinery;

namespace Kapell.Hosting.Decisions;

/// <summary>One replica of a control plane, as a round has seen it.</summary>
/// <param name="Name">The name of the pod and of its claim.</param>
/// <param name="Pod">Null unless the Cluster owns a pod of that name.</param>
/// <param name="State">Null if the pod does not answer.</param>
/// <param name="Why">The reason why the replica does not work; empty if it does.</param>
internal sealed record Replica(string Name, KubeObject? Pod, TenantState? State, string Why)
{
    private static readonly TimeSpan StartsWithin = TimeSpan.FromSeconds(10);

    public int Number { get; init; }

    public KubeObject? Claim { get; init; }

    /// <summary>True if the pod is so new that its silence is no fault.</summary>
    public bool IsYoung { get; init; }

    public bool Works => Why.Length == 0;

    public bool IsActive => State is { IsStandby: false };

    public bool IsBroken => State is null && Pod is { IsDeleting: false } && PodFacts.FaultOf(Pod) is not null;

    public bool IsDown => IsBroken || PodFacts.AddressOf(Pod) is null;

    /// <summary>True if the claim will be there for the next pod. A deleted claim lasts only as long as the present one.</summary>
    public bool HasLastingClaim => HostedCluster.IsLasting(Claim);

    /// <summary>True if the pod was started as a store's only member, which no other can join.</summary>
    public bool RunsAlone => Pod is not null && ControlPlanePod.SettingsOf(Pod).Long("replicas") == 1;

    /// <summary>The generation of the kubeconfigs with which the pod was created.</summary>
    public long FirstGeneration => Pod is null ? 0 : ControlPlanePod.SettingsOf(Pod).Long("credentialsGeneration");

    public string Version => Pod?.Annotations.GetValueOrDefault(TenantObjects.VersionAnnotation) ?? "";

    public string SettingsHash => Pod?.Annotations.GetValueOrDefault(TenantObjects.SettingsAnnotation) ?? "";

    public static Replica Of(ClusterFacts facts, int number)
    {
        string name = facts.Cluster.ReplicaNames[number];
        Replica replica = new(name, null, null, $"the pod {name} starts") { Number = number, Claim = facts.Find(ObjectKind.Claim, name) };
        if (facts.Find(ObjectKind.Pod, name) is not { } pod || !facts.Cluster.Owns(pod))
        {
            return replica;
        }

        if (pod.IsDeleting)
        {
            return replica with { Pod = pod, Why = PodFacts.WhyStopping(pod, facts.Now) };
        }

        Outcome? report = PodFacts.HasEnded(pod) ? null : facts.Reports.GetValueOrDefault(pod.Uid);
        if (report is { Refusal: null })
        {
            TenantState state = TenantState.Read(report.Answer);
            return replica with { Pod = pod, State = state, Why = state.NotReady };
        }

        bool isYoung = facts.Now - PodFacts.CreationOf(pod) < StartsWithin;
        string? silence = isYoung ? null : report?.Refusal;
        return replica with { Pod = pod, IsYoung = isYoung, Why = PodFacts.WhyNotRunning(pod, facts.Now) ?? silence ?? replica.Why };
    }

    /// <summary>Picks the outdated replica to replace now, the active one last; null if each would endanger the quorum.</summary>
    public static Replica? NextToReplace(IReadOnlyList<Replica> all, Func<Replica, bool> isOutdated)
    {
        foreach (Replica replica in all.Where(r => r.Pod is { IsDeleting: false } && isOutdated(r)).OrderBy(static r => r.IsActive))
        {
            if (replica.IsDown || replica.RunsAlone || all.All(other => other == replica || other.Works))
            {
                return replica;
            }
        }

        return null;
    }

    /// <summary>The reasons why a cluster of several replicas would not survive the loss of a machine.</summary>
    public static IEnumerable<string> RisksOf(IReadOnlyList<Replica> all)
    {
        foreach (Replica replica in all.Where(r => all.Count > 1 && !r.Works))
        {
            yield return $"replica {replica.Name}: {replica.Why}";
        }

        foreach ((string node, int count) in all.CountBy(static r => r.Pod?.Spec.Text("nodeName") ?? ""))
        {
            if (node.Length > 0 && count > 1)
            {
                yield return $"{count} replicas share the node {node}; to move one, delete its claim and its pod";
            }
        }
    }
}
