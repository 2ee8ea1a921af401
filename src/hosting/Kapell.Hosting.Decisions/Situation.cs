using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Hosting.Decisions;

/// <summary>The conclusions from one set of facts, which the rules of a <see cref="Decision"/> share and add to.</summary>
internal sealed class Situation
{
    private readonly TenantKeys? _keys;

    public Situation(ClusterFacts facts)
    {
        Facts = facts;
        Version = Cluster.Version;
        _keys = TenantKeys.Find(facts.Find(ObjectKind.Secret, Cluster.Volume));
        Replicas = [.. Cluster.ReplicaNames.Select((_, number) => Replica.Of(facts, number))];
        Members = Replicas[..(_keys?.Replicas ?? Cluster.Replicas)];
        Active = Members.Where(static r => r.IsActive).MinBy(static r => r.Why.Length);
    }

    public ClusterFacts Facts { get; }

    public HostedCluster Cluster => Facts.Cluster;

    public bool HasKeys => _keys is not null;

    public TenantKeys Keys
    {
        get
        {
            Check.That(_keys is not null);
            return _keys;
        }
    }

    /// <summary>All three replicas that a cluster can have, whether they exist or not.</summary>
    public Replica[] Replicas { get; }

    /// <summary>The replicas that may be members of the store.</summary>
    public Replica[] Members { get; }

    /// <summary>The replica that runs the API server; null if none answers.</summary>
    public Replica? Active { get; }

    /// <summary>True once a client may have written to the volume. From then on nothing founds a store.</summary>
    public bool HasData => Cluster.HasServed || _keys is { HasData: true };

    /// <summary>The number of replicas to move to. A removal of members is completed even if the spec changes back.</summary>
    public int WantedReplicas => _keys is { IsShrinking: true } ? 1 : Cluster.Replicas;

    public bool ChangesReplicas => WantedReplicas != Members.Length || _keys is { IsShrinking: true };

    /// <summary>True while the store may have any subset of <see cref="Members"/> that includes the first.</summary>
    public bool RemovesMembers => _keys is { IsShrinking: true, Replicas: > 1 };

    /// <summary>The version for new pods.</summary>
    public string Version { get; set; }

    /// <summary>The version of the <see cref="TrialPods"/>; null if none are needed.</summary>
    public string? VersionOnTrial { get; set; }

    /// <summary>The time until another version may have its window or its turn.</summary>
    public TimeSpan? UntilUpgrade { get; set; }

    /// <summary>The lines of the condition Degraded.</summary>
    public List<string> Faults { get; } = [];

    /// <summary>The first reason why no pod may start.</summary>
    public Outcome? Obstacle { get; private set; }

    /// <summary>A member that knows neither DNS names nor revocations, and that serves or may take over; null for none.</summary>
    public Replica? OfFormerRelease => Array.Find(Members, static r => r.State is { IsFormerRelease: true });

    /// <summary>True if all running members have the present settings, in a version that knows them.</summary>
    public bool AreSettingsApplied => HasKeys && Active is not null && OfFormerRelease is null
        && Members.All(r => r.Pod is null || r.SettingsHash == PodOf(r).SettingsHash);

    /// <summary>The cluster's DNS name, once its certificate has that name; otherwise empty.</summary>
    public string DnsName
    {
        get
        {
            string wanted = Facts.Settings.DnsNameOf(Cluster);
            bool wasApplied = wanted == Cluster.Object.Status.Text("dnsName") && OfFormerRelease is null;
            return wasApplied || AreSettingsApplied ? wanted : "";
        }
    }

    public string[] FormerDnsNames => [.. Cluster.DnsNames.Except([Facts.Settings.DnsNameOf(Cluster)]).Order(StringComparer.Ordinal)];

    /// <summary>True if a member will take the last rotation of the kubeconfigs with its next order.</summary>
    public bool AwaitsRevocation => HasKeys && Members.Any(r => r.State?.Generation < Keys.Generation);

    /// <summary>True if the replica's pod needs a restart for the last rotation of the kubeconfigs.</summary>
    public bool LacksRevocation(Replica replica)
    {
        if (replica.Pod is null || replica.FirstGeneration >= Keys.Generation)
        {
            return false;
        }

        // For a pod that is silent now, the status tells that all members have confirmed the rotation.
        bool isConfirmed = Cluster.Object.Status.Long("credentialsGeneration") >= Keys.Generation;
        return replica.State is { } state ? state.Generation is null : !isConfirmed;
    }

    public ControlPlanePod PodOf(Replica replica) => new(this, replica, Cluster.Limits);

    /// <returns>The step, or null if this round has tried it.</returns>
    public ManagerStep? Once(ManagerStep step) => Facts.Outcomes.ContainsKey(step.Id) ? null : step;

    /// <summary>As <see cref="Once"/>, and a refusal makes the cluster Degraded.</summary>
    public ManagerStep? Try(ManagerStep step, string subject)
    {
        if (OutcomeOf(step)?.Refusal is { } why)
        {
            Faults.Add($"{subject}: {why}");
        }

        return Once(step);
    }

    /// <summary>As <see cref="Once"/>, and a refusal is an obstacle.</summary>
    public ManagerStep? Require(ManagerStep step) =>
        OutcomeOf(step) is { Refusal: { } why } outcome ? Block(why, outcome.IsPassing) : Once(step);

    public Outcome? OutcomeOf(ManagerStep step) => Facts.Outcomes.GetValueOrDefault(step.Id);

    public bool HasSucceeded(ManagerStep step) => OutcomeOf(step) is { Refusal: null };

    /// <summary>Notes an obstacle.</summary>
    /// <returns>Null, as the result of a rule that has no step.</returns>
    public ManagerStep? Block(string why, bool isPassing = false)
    {
        Obstacle ??= new Outcome(why) { IsPassing = isPassing };
        return null;
    }
}
